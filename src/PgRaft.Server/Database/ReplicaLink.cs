// A read replica's way to the leader. It has no log: the replicated state comes with the answer to
// its report, whenever that names another revision.
//
// It asks the member that answered last; one that does not lead names the leader. The members are
// kept in the file "members" in data_dir, because those of pgraft.replica_of may all be replaced.
// Threading: the member's loop; State from any thread. Failure: PgraftException; the next report
// goes to another member.
using System.Text;
using System.Text.Json;

using PgRaft.Consensus;
using PgRaft.Consensus.Storage;
using PgRaft.Core;
using PgRaft.Core.Failover;
using PgRaft.Server.Hosting;

namespace PgRaft.Server.Database;

/// <summary>What a member answers a read replica.</summary>
/// <param name="Leader">From a member that does not lead: who does; null = it knows none.</param>
/// <param name="Members">From the leader, in the syntax of pgraft.replica_of.</param>
/// <param name="Answer">From the leader; null = the node is no read replica of its cluster.</param>
/// <param name="State">As <see cref="FailoverStateFormat"/> has it; null = the replica has it.
/// </param>
internal sealed record ReplicaAnswer(
    string? Leader = null, string? Members = null, DatabaseAnswer? Answer = null,
    byte[]? State = null);

/// <summary>As <see cref="IRaftNode.AskMemberAsync"/>.</summary>
internal delegate ValueTask<ReadOnlyMemory<byte>> MemberCall(
    MemberAddress member, ReadOnlyMemory<byte> request, CancellationToken token);

internal sealed class ReplicaLink(MemberCall call, NodeOptions options)
{
    public const string FileName = "members";

    private volatile FailoverState? _state;
    private string? _saved;
    private MemberAddress[] _members = [];
    private MemberAddress? _leader;
    private int _next;

    /// <summary>As the leader has last told it; null = none has.</summary>
    public FailoverState? State => _state;

    private string MembersPath => Path.Combine(options.DataDirectory, FileName);

    public static string TextOf(IEnumerable<MemberAddress> members) => string.Join(
        ',',
        members.Select(m => m.Host.Contains(':', StringComparison.Ordinal)
            ? $"{m.NodeId}=[{m.Host}]:{m.Port}"
            : $"{m.NodeId}={m.Host}:{m.Port}"));

    public async ValueTask<DatabaseAnswer> AskAsync(DatabaseReport report, CancellationToken token)
    {
        if (_saved is null)
        {
            await DedicatedThread.SwitchTo();
            _members = [.. options.ReplicaOf];
            Take(Encoding.UTF8.GetString(DurableFile.Read(MembersPath) ?? []));
        }

        report = report with { RecordsRevision = _state?.Records.Revision ?? 0 };
        var asked = _leader ?? _members[_next++ % _members.Length];
        (_leader, _next) = (null, _next % _members.Length);
        var reply = await AskAsync(asked, report, token).ConfigureAwait(false);
        if (MemberSyntax.ParseList(reply.Leader ?? "") is [var leader])
        {
            asked = leader;
            reply = await AskAsync(asked, report, token).ConfigureAwait(false);
        }

        var answer = AnswerIn(reply, asked);
        _leader = asked;
        if (reply.Members + "\n" is var text && text != _saved)
        {
            Take(text);
            await DedicatedThread.SwitchTo();
            DurableFile.Write(MembersPath, Encoding.UTF8.GetBytes(text));
        }

        return answer;
    }

    private DatabaseAnswer AnswerIn(ReplicaAnswer reply, MemberAddress asked)
    {
        if (reply.Answer is not { } answer)
        {
            int id = options.Self.NodeId;
            throw reply.Members is null
                ? new PgraftException(StatusCode.NoLeader, "no leader answers this read replica")
                : new PgraftException(
                    StatusCode.WrongState, $"node {id} is not a read replica of the cluster",
                    "It was not added yet, or it was removed.",
                    $"Run pgraft_add_replica({id}) on a member, or stop this server.");
        }

        if (reply.State is { } bytes)
        {
            _state = FailoverStateFormat.TryDecode(bytes, out var state)
                ? state
                : throw new PgraftException(
                    StatusCode.WrongState, $"the state of node {asked.NodeId} could not be read",
                    null, "Upgrade pgraft on read replicas before the members.");
        }

        return answer;
    }

    private void Take(string text)
    {
        _saved = text;
        _members = [.. MemberSyntax.ParseList(text).Union(options.ReplicaOf)];
    }

    private async ValueTask<ReplicaAnswer> AskAsync(
        MemberAddress member, DatabaseReport report, CancellationToken token)
    {
        var bytes = await call(
            member,
            JsonSerializer.SerializeToUtf8Bytes(report, DatabaseJson.Default.DatabaseReport),
            token).ConfigureAwait(false);
        return JsonSerializer.Deserialize(bytes.Span, DatabaseJson.Default.ReplicaAnswer) ?? new();
    }
}

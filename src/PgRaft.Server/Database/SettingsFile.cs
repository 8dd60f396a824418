// Gives the cluster's settings to this member's server, by the file "settings" in data_dir.
//
// A setting can be a command. So a member that accepts any peer takes none.
// Threading: the member's loop, after the leader's answer. Failure: reported as a problem of the
// settings, and tried again; the permit does not depend on it.
using System.Text;

using PgRaft.Consensus;
using PgRaft.Consensus.Storage;
using PgRaft.Core;
using PgRaft.Core.Failover;

namespace PgRaft.Server.Database;

internal sealed class SettingsFile(IRaftNode node, IDatabase database, NodeOptions options)
{
    private const int RetryMs = 5000;

    // A standby may lower a limit once it has replayed the primary's, which nothing announces.
    private const int LoweringMs = 1000;

    private long _written;
    private long _retryMs;
    private long _loweringMs;
    private SettingsState? _failure;

    public static void RequireAuthentication(IRaftNode node)
    {
        if (node.GetFacts().OpenPort is not null)
        {
            throw new PgraftException(
                StatusCode.WrongState, "settings of the cluster need members that authenticate",
                "Any host that reaches the Raft port could set a command.",
                "Set \"pgraft.authenticate_members\" to on for all members.");
        }
    }

    /// <summary>With what the server has not even been given.</summary>
    public ServerState Complete(ServerState server) =>
        _failure is { } failure ? server with { Settings = failure } : server;

    public async ValueTask FollowAsync(FailoverState state, ServerState server)
    {
        var (wanted, own) = (state.Settings, server.Settings);
        bool isForPromotion = state.Restart?.Promotes(options.Self.NodeId) ?? false;
        if (server.SystemId != state.SystemId || server.IsRecovered
            || server.Role == ServerRole.Starting
            || (own.IsOf(state) && own.Has(SettingsMarks.ForPromotion) == isForPromotion
                && (!own.Has(SettingsMarks.Lowering) || database.NowMs < _loweringMs)
                && (own.Problem is null || database.NowMs < _retryMs)))
        {
            return;
        }

        (_failure, _retryMs) = (null, database.NowMs + RetryMs);
        _loweringMs = database.NowMs + LoweringMs;
        try
        {
            await WriteAsync(wanted).ConfigureAwait(false);
            await database.ApplySettingsAsync(wanted.Revision, isForPromotion)
                .ConfigureAwait(false);
        }
        catch (PgraftException e)
        {
            _failure = new(wanted.Revision, SettingsMarks.None, Problem: e.Message);
        }
    }

    private async Task WriteAsync(ClusterSettings wanted)
    {
        if (_written == wanted.Revision)
        {
            return;
        }

        RequireAuthentication(node);
        await DedicatedThread.SwitchTo();
        var lines = wanted.All.Where(ClusterSettings.IsAllowed).Select(
            s => $"{s.Name} = '{s.Value.Replace(@"\", @"\\").Replace("'", "''")}'\n");
        DurableFile.Write(
            Path.Combine(options.DataDirectory, "settings"),
            Encoding.UTF8.GetBytes(string.Concat(lines)));
        _written = wanted.Revision;
    }
}

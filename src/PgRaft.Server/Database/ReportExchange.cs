// How a member's report gets to a leader on another node, and its answer back: as JSON, passed on
// like a client's request.
// Threading: any. Failure: PgraftException; without a leader there is no answer.
using System.Buffers.Binary;
using System.Text.Json;

using PgRaft.Consensus;
using PgRaft.Core;
using PgRaft.Core.Failover;
using PgRaft.Server.Protocol;

namespace PgRaft.Server.Database;

internal static class ReportExchange
{
    private const int TimeoutMs = 1000;
    private const int MostTextBytes = 1024;

    public static async ValueTask<DatabaseAnswer> SendAsync(
        IRaftNode node, DatabaseReport report, CancellationToken token)
    {
        byte[] text = JsonSerializer.SerializeToUtf8Bytes(
            report, DatabaseJson.Default.DatabaseReport);
        byte[] values = new byte[5 + text.Length];
        values[0] = (byte)ValueTag.Text;
        BinaryPrimitives.WriteInt32LittleEndian(values.AsSpan(1), text.Length);
        text.CopyTo(values, 5);
        var header = new RequestHeader(RequestCode.DatabaseReport, 0, 0, TimeoutMs, 1);
        var bytes = await node
            .ForwardToLeaderAsync(ForwardedRequest.Write(default, header, values), token)
            .ConfigureAwait(false);
        var answer = ForwardedResponse.Read(bytes);
        if (answer.Status != StatusCode.Ok)
        {
            throw answer.ToException();
        }

        try
        {
            return JsonSerializer.Deserialize(
                answer.TextAt(0) ?? "{}", DatabaseJson.Default.DatabaseAnswer) ?? new();
        }
        catch (JsonException e)
        {
            throw new PgraftException(
                StatusCode.Internal, "the leader's answer could not be read", e.Message, inner: e);
        }
    }

    /// <summary>Reads another member's report. Its host goes into the settings of all standbys, and
    /// into lists of hosts; its words go into views and logs.</summary>
    public static DatabaseReport Read(ReadOnlySpan<byte> text)
    {
        try
        {
            var report = JsonSerializer.Deserialize(text, DatabaseJson.Default.DatabaseReport);
            if (report is null || report.History is [] || report.InForce is { Standbys: null }
                || report.Standbys?.Any(s => s is null) == true
                || report.Checks?.Any(c => c is null) == true
                || report.Lacks?.Any(l => l is null) == true)
            {
                throw new JsonException("A part of it is missing.");
            }

            string host = (report.Host ?? "").Trim();
            bool isHost = host.Length > 0 && !host.Any(c => char.IsControl(c) || c == ',');
            return report with
            {
                Host = isHost ? host : "",
                Note = isHost || report.IsWitness
                    ? OneLine(report.Note)
                    : "its \"pgraft.replication_address\" is not a host name or an IP address",
                HasLostCommits = report.HasLostCommits
                    || OldSentences.CodeOf(report.Note) == NoteCodes.LostCommits,
                Problem = OneLine(report.Problem),
                Archive = report.Archive with { Failure = OneLine(report.Archive.Failure) },
                Waiting = OneLine(report.Waiting),
                Unfit = OneLine(report.Unfit),
                BlockedBy = OneLine(report.BlockedBy),
                Work = report.Work is { DiskFault: { } fault } work
                    ? work with { DiskFault = OneLine(fault) }
                    : report.Work,
                Settings = report.Settings with
                {
                    Pending = OneLine(report.Settings.Pending),
                    Problem = OneLine(report.Settings.Problem),
                },
                Logins = report.Logins is { Problem: { } problem } logins
                    ? logins with { Problem = OneLine(problem) }
                    : report.Logins,
                Lacks = report.Lacks
                    ?.Select(l => l with
                    {
                        Text = OneLine(l.Text) ?? "",
                        Users = OneLine(l.Users) ?? "",
                    })
                    .ToArray(),
                ApiUrl = OneLine(report.ApiUrl),
                Build = OneLine(report.Build),
                ReplacedBy = report.ReplacedBy is { } newer
                    ? newer with { Host = OneLine(newer.Host) ?? "" }
                    : null,
                Zone = OneLine(report.Zone, FailoverState.MostZoneBytes),
                Checks = report.Checks?.Select(c => c with { Finding = OneLine(c.Finding) })
                    .ToArray(),
            };
        }
        catch (JsonException e)
        {
            throw new PgraftException(
                StatusCode.BadArgument, "the report of a database could not be read", e.Message,
                inner: e);
        }
    }

    private static string? OneLine(string? text, int mostBytes = MostTextBytes) =>
        string.IsNullOrEmpty(text) ? null : Words.OneLine(text, mostBytes);
}

// pgraft report: asks this host, the cluster and each server, and writes one archive.
//
// Why it is hard: it is needed when things are broken. So no part depends on another's success, and
// the servers' addresses also come from this host's files.
// Threading: the parts have threads, some of which start programs. So root's rights are given up
// once the archive is open. Failure: only if the archive cannot be written.
using System.CommandLine;
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Commands;

internal sealed class Report(LocalServer server, TimeSpan limit, Output output)
{
    public const string UsualLimit = "1m";

    public static readonly Option<string> Target = Options.Text(
        "--output", "FILE", "The new archive. Default: pgraft-report-TIME.tar.gz.");

    public static readonly Option<string> Log = Options.Text(
        "--log", "FILE", "This host's log, if pgraft cannot find it; - is standard input.");

    public static readonly Option<string> Limit = Options.Text(
        "--timeout", "TIME", $"How long an answer is waited for. Default: {UsualLimit}.");

    private const string AskThere = "run \"pgraft report\" on its host";

    private readonly ReportParts _parts = new(limit);
    private volatile JsonObject? _status;
    private volatile Dictionary<int, Endpoint> _saved = [];
    private volatile Journal? _journal;
    private volatile Redaction _redaction = new([]);

    private ClusterAccess Cluster => new(server, new(isJson: false));

    /// <param name="path">No file may have that name yet.</param>
    /// <param name="log">The lines of a log that only the caller can read, if any.</param>
    /// <param name="ownStatus">Prints a pooler's status.</param>
    public ExitCode Write(string path, string? log, Action<Output>? ownStatus)
    {
        using var archive = new ReportArchive(path);
        Owner.Remain();
        _parts.Start("the secrets to leave out", () => _redaction = Redaction.Of(server));
        if (server.HasNoServer)
        {
            _parts.Miss("the cluster", "only a server's host can ask it");
            ReportedHost.AddTo(_parts, "this-host/", server, log);
            if (ownStatus is not null)
            {
                _parts.StartFile("this-host/status.txt", () => ResultOf(ownStatus).Text);
            }
        }
        else
        {
            AskCluster(log);
        }

        var (files, missing) = _parts.Finish(_redaction);
        if (files["status.json"] is JsonObject status)
        {
            files["status.txt"] = Status.TextOf(status);
        }

        string[] gaps = [.. missing.Select(gap => $"Missing: {gap.Key}: {gap.Value}")];
        files["summary.txt"] = string.Join('\n', gaps.DefaultIfEmpty("Nothing is missing.").Prepend(
            $"Made by pgraft {ReportedHost.Build} on {Environment.MachineName} at "
                + TextTable.Time(DateTimeOffset.UtcNow)));
        archive.Write(files);
        output.Result(
            new JsonObject { ["file"] = path, ["missing"] = missing },
            string.Join('\n', [
                .. gaps, $"The report is in {path}",
                "It has addresses and names. Read it before you publish it.",
            ]));
        return ExitCode.Done;
    }

    private static (JsonNode Json, string Text) ResultOf(Action<Output> command)
    {
        var held = new Output(isJson: false);
        return held.HoldResult(() => command(held));
    }

    private void AskCluster(string? log)
    {
        _parts.Start("this host's node id", () => _journal = Journal.Read(server));
        _parts.Start("the list of servers", () => _saved =
            Cluster.SavedServers().UnionBy(Cluster.SavedReplicas(), s => s.Key).ToDictionary());
        _parts.StartFile("status.json", () => _status = ReadStatus());
        _parts.Await();
        AskMembers(_status ?? [], log);
        _parts.StartFile("findings.json", ReadFindings);
        _parts.StartFile(
            "history.txt", () => ResultOf(held => new Views(Cluster, held).History()).Text);
    }

    // A difference from the cluster's file quotes the values of settings.
    private JsonObject ReadStatus()
    {
        var status = ResultOf(held => new Status(Cluster, held).Run(isWatching: false)).Json;
        foreach (var difference in status["file_differences"]?.AsArray() ?? [])
        {
            (difference!["text"], difference["reason"]) = (Redaction.Mark, null);
        }

        return status.AsObject();
    }

    private JsonNode ReadFindings()
    {
        var check = ResultOf(held => new Views(Cluster, held).Check(IncludeCheck.FindingOf(server)))
            .Json;
        foreach (var finding in check["findings"]!.AsArray()
            .Where(finding => (string?)finding!["code"] == "file_differs"))
        {
            finding!["finding"] = Redaction.Mark;
        }

        return check;
    }

    private void AskMembers(JsonObject status, string? log)
    {
        // Another host may have the node id of one that was left behind.
        int? ownId = (bool?)status["is_outside"] == true
            ? null
            : _journal?.Membership.Member.NodeId ?? (int?)status["seen_by"];
        string own = ownId is null ? "this-host" : $"node-{ownId}";
        ReportedHost.AddTo(_parts, $"{own}/", server, log);
        _parts.Start(own, () =>
        {
            using var session = HostLogin.HasFallback(server)
                ? HostLogin.Open(server)
                : Session.OpenLocal(server, Session.Patient);
            ReportedServer.AddTo(_parts, $"{own}/", session, hasLog: log is not null);
        });

        var rows = status["members"]?.As(ViewJson.Default.MemberRowArray) ?? [];
        foreach (int id in rows.Select(m => m.NodeId).Union(_saved.Keys).Where(id => id != ownId))
        {
            var row = Array.Find(rows, m => m.NodeId == id);
            if (row?.Role == "witness")
            {
                _parts.Miss($"node-{id}", $"a witness cannot be asked; {AskThere}");
                continue;
            }

            var address = row?.Server ?? _saved.GetValueOrDefault(id);
            _parts.Start($"node-{id}", () => AskOther($"node-{id}/", address));
        }

        foreach (var pooler in status["poolers"]?.AsArray() ?? [])
        {
            _parts.Miss($"{pooler!["name"]}", $"a pooler cannot be asked; {AskThere}");
        }
    }

    private void AskOther(string folder, Endpoint? address)
    {
        using var session = address is not null && Cluster.Login is { } login
            ? login.Open(address, Session.Patient)
            : throw new CommandException(
                ExitCode.Unavailable, $"its address or login is not known; {AskThere}");
        ReportedServer.AddTo(_parts, folder, session, hasLog: false);
        _parts.Try($"{folder}log.txt and the host's other files", () => _parts.Merge(
            folder, HostTask.Run(session, ReportedHost.Task, session.Setting("config_file"))));
    }
}

// The probe /applied: whether the cluster was as this container's file says, when the primary last
// compared them. The port has no login, so the answer names the differences and describes none.
// Threading: the thread pool. All requests share one reading, which has a thread of its own, so
// that they cannot use up the server's connections. Failure: the answer is that it is unknown.
using PgRaft.Cli.Client;
using PgRaft.Cli.Commands;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Services;

internal sealed class FileProbe(LocalServer server, Func<Wishes> wishes)
{
    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(1);

    private readonly Lock _lock = new();
    private Task<Fulfilled?>? _reading;

    /// <param name="own">This container's file.</param>
    /// <param name="digest">The file that the client means, or null for any.</param>
    /// <param name="last">The cluster's record, or null if it could not be read.</param>
    public static string? WhyNot(Wishes own, string? digest, Fulfilled? last) =>
        own.Digest is null ? "this container has no file"
        : digest is not null && digest != own.TrimmedDigest
            ? "this container has not got that file, or cannot read it"
        : last is null ? "it is unknown, because the server does not answer"
        : last.File != own.Digest || last.Differences is not { } all ? "it is not applied yet"
        : all is [] ? null
        : all.Any(each => each.IsRefused) ? Listed("refused", all.Where(each => each.IsRefused))
        : Listed("not in force", all);

    public (string Status, string Body)? AnswerTo(string path) =>
        path.Split('/', 3) is not ["", "applied", .. var digest] ? null
        : WhyNot(wishes(), digest.FirstOrDefault(), AwaitRecord()) is { } reason
            ? ("503 Service Unavailable", reason)
            : ("200 OK", "the cluster is as its file says");

    private static string Listed(string state, IEnumerable<Mismatch> found) =>
        $"{state}: {Output.Printable(string.Join(", ", found.Select(m => m.Name).Distinct()))}"
        + "; \"pgraft check\" has the reasons";

    private Fulfilled? AwaitRecord()
    {
        Task<Fulfilled?> reading;
        lock (_lock)
        {
            reading = _reading = _reading is { IsCompleted: false }
                ? _reading
                : Task.Factory.StartNew(ReadRecord, TaskCreationOptions.LongRunning);
        }

        return reading.Wait(Limit) ? reading.Result : null;
    }

    private Fulfilled? ReadRecord()
    {
        try
        {
            using var local = Session.OpenLocal(server, Session.Brief);
            return Fulfilled.Read(local);
        }
        catch (Exception e) when (e is CommandException or IOException)
        {
            return null;
        }
    }
}

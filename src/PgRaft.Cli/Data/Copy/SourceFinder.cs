// Finds the cluster's primary, as the member's record describes it. The task names all members,
// because the primary may change meanwhile, and each is asked who it is.
// Threading: one thread. Failure: a server that does not answer is logged and skipped.
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Data;

internal sealed class SourceFinder(TaskSettings settings, IToolRunner runner)
{
    /// <param name="connInfo">The connection string in the task's file.</param>
    /// <param name="mayBeLater">Whether the primary of a later epoch is accepted too, on any
    /// timeline. A server without data runs no member that could update the record.</param>
    /// <param name="refusal">If no source is found, it describes another server that has answered,
    /// if any.</param>
    public Source? Find(string connInfo, bool mayBeLater, out string? refusal)
    {
        ConnectionString login;
        try
        {
            (login, refusal) = (new(connInfo), null);
        }
        catch (FormatException e)
        {
            refusal = e.Message;
            return null;
        }

        var expected = Identity.OfRecord(
            Files.TryRead(settings.NextRecord) ?? Files.TryRead(settings.Record));
        foreach (var (host, port) in login.Servers)
        {
            var source = new Source(runner, login, login.To(host, port, settings.Major));
            if (!TryAsk(source, expected, out string? lastingCause))
            {
                refusal ??= lastingCause is null
                    ? null
                    : $"the server at {host} port {port} refuses the connection: {lastingCause}";
                continue;
            }

            bool isLater = source.Identity.Epoch > expected.Epoch;
            if ((isLater && mayBeLater) || Compare(source.Identity, expected) is not { } how)
            {
                refusal = null;
                return source;
            }

            refusal = isLater ? "the primary has changed meanwhile" : refusal
                ?? $"the server at {host} port {port} is not this cluster's primary: {how}; "
                    + "check pgraft.replication_address of the members";
        }

        return null;
    }

    // A server that is down or is a standby gives no lasting cause. But if it has no WAL sender
    // left, or is a primary and refuses a session, the next try will fail too, so the member shows
    // that cause.
    private static bool TryAsk(Source source, Identity expected, out string? lastingCause)
    {
        const int CauseLength = 300;
        lastingCause = null;
        try
        {
            source.Identify();
            if (source.Identity.SystemId == expected.SystemId)
            {
                source.AskEpoch();
            }

            return true;
        }
        catch (IOException e)
        {
            ServerLog.Write(e.Message);
            if (e is ToolException { Cause: var cause } && (source.Identity != Identity.Unknown
                || cause.Contains("max_wal_senders", StringComparison.Ordinal)))
            {
                lastingCause = cause[..Math.Min(cause.Length, CauseLength)];
            }

            return false;
        }
    }

    // The epoch is compared too: the primary of another epoch may have begun a timeline that looks
    // the same.
    private static string? Compare(Identity found, Identity expected) =>
        found.DifferenceFrom(expected) ?? (found.Epoch == 0 || found.Epoch != expected.Epoch
            ? $"pgraft has not made it the primary of epoch {expected.Epoch}"
            : null);
}

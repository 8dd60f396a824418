// A failure as the user sees it: what happened, a detail, what to do, and the exit code.
// Threading: immutable.
using System.ComponentModel;
using System.Net.Sockets;
using System.Security.Cryptography;
using Npgsql;
using PgRaft.Core;

namespace PgRaft.Cli.Base;

internal sealed class CommandException(
    ExitCode code, string message, string? hint = null, string? detail = null) : Exception(message)
{
    // EACCES of Linux.
    public const int AccessDenied = 13;

    public ExitCode Code => code;

    public string? Hint => hint;

    public string? Detail => detail;

    /// <summary>It is null unless the error comes from a server.</summary>
    public string? SqlState { get; private init; }

    /// <summary>Whether a login has failed for a cause that stays, such as a missing
    /// password.</summary>
    public bool IsLasting { get; init; }

    /// <summary>Whether the server has ended the session. One that is silent has not.</summary>
    public bool IsEndOfSession { get; init; }

    public static CommandException From(Exception error) => error switch
    {
        CommandException known => known,
        PostgresException sql => new(
            CodeOf(sql.SqlState), sql.MessageText.Replace("pgraft: ", ""), sql.Hint, sql.Detail)
        {
            SqlState = sql.SqlState,
            IsEndOfSession = sql.SqlState == PostgresErrorCodes.AdminShutdown,
        },
        PgraftException core => new(ExitCode.Failed, core.Message, core.Hint, core.Detail),
        NpgsqlException => new(
            ExitCode.Unfinished, "the server did not answer, and the outcome is unknown",
            "Look at \"pgraft status\".", error.GetBaseException().Message)
        {
            // The server's last message is lost if it has closed the socket before a request.
            IsEndOfSession = error.InnerException is IOException,
        },
        UnauthorizedAccessException or IOException { HResult: AccessDenied } => new(
            ExitCode.Failed, error.Message,
            "Run pgraft as root or as the server's user, who needs that access in both cases."),
        IOException or Win32Exception or SocketException or CryptographicException =>
            new(ExitCode.Failed, error.Message),
        _ => new(ExitCode.Unfinished, "internal error", "Please report it.", error.ToString()),
    };

    /// <summary>For the failure of a statement. PostgreSQL's own message for a session that it has
    /// ended names neither the server nor a way to continue.</summary>
    public static CommandException From(NpgsqlException error, Endpoint server) =>
        error is PostgresException { SqlState: PostgresErrorCodes.AdminShutdown } ended
            ? new(
                ExitCode.Unfinished,
                $"the server at {server} has ended the session, and the outcome is unknown",
                "A switchover, a stop of that server and \"pgraft rotate\" end sessions. Look at "
                    + "\"pgraft status\", and repeat the command if its work is not done.",
                ended.MessageText)
            {
                SqlState = ended.SqlState,
                IsEndOfSession = true,
            }
            : From(error);

    /// <summary>Returns the same failure with another exit code and additional advice.</summary>
    public CommandException With(ExitCode newCode, string advice) =>
        new(newCode, Message, $"{hint} {advice}".Trim(), detail) { SqlState = SqlState };

    private static ExitCode CodeOf(string sqlState) => sqlState switch
    {
        PostgresErrorCodes.InvalidParameterValue => ExitCode.Usage,
        PostgresErrorCodes.ObjectNotInPrerequisiteState => ExitCode.Refused,
        PostgresErrorCodes.CannotConnectNow => ExitCode.Unavailable,
        PostgresErrorCodes.StatementCompletionUnknown or PostgresErrorCodes.AdminShutdown
            or PostgresErrorCodes.QueryCanceled => ExitCode.Unfinished,
        _ => ExitCode.Failed,
    };
}

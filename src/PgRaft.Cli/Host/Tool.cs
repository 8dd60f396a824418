// A program that a rewind or a copy runs. The postmaster's task and "pgraft join" run it in their
// own ways: one writes to the server's log and can be stopped, the other changes its user.
// Threading: immutable. Failure: see IToolRunner.
namespace PgRaft.Cli.Host;

/// <param name="Name">One of PostgreSQL's programs, unless <see cref="Path"/> is set.</param>
/// <param name="Arguments">Every user of the host can read them.</param>
internal sealed record Tool(string Name, params string[] Arguments)
{
    public string? Path { get; init; }

    /// <summary>NAME=VALUE, in addition to the caller's; a NAME alone is removed.</summary>
    public string[] Environment { get; init; } = [];

    /// <summary>The text of a service file of libpq.</summary>
    public string? Service { get; init; }

    /// <summary>Otherwise what it prints is for people.</summary>
    public bool HasAnswer { get; init; }

    /// <summary>Its standard error is a part of the answer.</summary>
    public bool AnswersWithWarnings { get; init; }

    /// <summary>Only an immediate shutdown ends it.</summary>
    public bool MustFinish { get; init; }

    /// <summary>Gets each line that it prints; true ends it, as a success.</summary>
    public Func<string, bool>? HasSaidEnough { get; init; }
}

internal interface IToolRunner
{
    /// <summary>Returns its answer; throws unless it ends with status 0.</summary>
    string Run(Tool tool);
}

/// <param name="message">How it has ended.</param>
/// <param name="cause">The error that it has printed.</param>
internal sealed class ToolException(string message, string cause) : IOException(message)
{
    public string Cause => cause;
}

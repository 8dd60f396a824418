// What this server is in its cluster. Unlike the progress, it outlasts each operation.
// Threading: one thread. Failure: CommandException.
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Member;

internal sealed record Membership
{
    public required string Cluster { get; init; }

    public required string SystemId { get; init; }

    public required int Major { get; init; }

    public required LocalMember Member { get; set; }

    /// <summary>Its environment is on disk only while an operation runs.</summary>
    public required Launch Launch { get; set; }

    /// <summary>The lines for pg_hba.conf.</summary>
    public required string[] Rules { get; init; }

    /// <summary>Returns the first option that differs from this membership, or null if there is
    /// none.</summary>
    /// <param name="options">The options of a command that is run again.</param>
    /// <param name="isReplica">It is null if the command has no such choice.</param>
    public string? FindOtherOption(SetupOptions options, bool? isReplica)
    {
        (string Option, object? Given, object? Begun)[] choices =
        [
            ("--name", options.Name, Cluster), ("--address", options.Address, Member.Address),
            ("--zone", options.Zone, Member.Zone), ("--port", options.Port, Member.Port),
            ("--raft-port", options.RaftPort, Member.RaftPort),
            ("--replica", isReplica, Member.IsReplica),
            ("--delay", options.DelayMs, Member.DelayMs),
            ("--ca-file", options.AuthorityFile, Member.AuthorityFile),
            ("--cert-file", options.CertificateFile, Member.CertificateFile),
            ("--key-file", options.KeyFile, Member.KeyFile),
            (
                "--allow",
                options.Networks is []
                    ? null
                    : string.Join('\n', ReplicationLogin.RulesFor(options.Networks)),
                string.Join('\n', Rules)),
        ];
        return choices.FirstOrDefault(c => c.Given?.Equals(c.Begun) == false).Option;
    }
}

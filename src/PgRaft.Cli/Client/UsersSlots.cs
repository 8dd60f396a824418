// Tells the user's replication slots from those that pgraft keeps for its members.
// Threading: one thread. Failure: CommandException.
namespace PgRaft.Cli.Client;

internal static class UsersSlots
{
    /// <summary>It takes the place of pg_replication_slots in a FROM clause.</summary>
    public const string Relation =
        "(SELECT * FROM pg_replication_slots WHERE slot_name !~ '^pgraft_([0-9]+|fetch)$') slots";

    /// <summary>Returns the names of the slots that outlast their sessions.</summary>
    public static string[] NamesOn(Session session) =>
    [
        .. session.Rows($"SELECT slot_name FROM {Relation} WHERE NOT temporary ORDER BY 1")
            .Select(row => (string)row!["slot_name"]!),
    ];
}

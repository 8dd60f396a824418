// What becomes reachable when pgraft makes a server listen on one more address, or switches TLS on.
// pg_hba.conf applies to every address, so rules that have had no effect so far begin to admit
// clients.
// Threading: one thread. Failure: CommandException, before anything is changed.
using PgRaft.Cli.Client;

namespace PgRaft.Cli.Commands;

internal static class Exposure
{
    // $1 is the new address, or null. $2 says whether TLS is switched on, which activates hostssl
    // rules, and lets clients bypass hostnossl rules. Rules for this host itself are left out,
    // because its clients could use TCP before, unless TCP was off.
    private const string WokenRules = """
        SELECT auth_method IN ('trust', 'ident') AS is_open,
            format('line %s: %s %s %s %s %s', line_number, type, array_to_string(database, ','),
                array_to_string(user_name, ','), concat_ws(' ', address, netmask), auth_method)
                AS rule
        FROM pg_hba_file_rules r
        WHERE type <> 'local' AND auth_method <> 'reject'
            AND NOT user_name && '{pgraft_replicator,+pgraft_join}'
            AND ($1 IS NOT NULL AND (current_setting('listen_addresses') = ''
                    OR NOT (address IN ('samehost', 'localhost')
                        OR address LIKE '127.%' AND netmask LIKE '255.%'
                        OR address = '::1' AND netmask LIKE '%:ffff'))
                OR $2::boolean AND (type = 'hostssl' OR type <> 'hostnossl' AND EXISTS (
                    SELECT FROM pg_hba_file_rules WHERE type = 'hostnossl')))
        """;

    /// <summary>Names the address and the rules, and refuses rules that ask for no
    /// password.</summary>
    /// <param name="session">A superuser's session on the unchanged server.</param>
    /// <param name="newAddress">It is null if the server listens there already.</param>
    /// <param name="startsTls">Whether ssl is off now, and will be on.</param>
    /// <param name="allowsTrust">The user has said that such rules are intended.</param>
    /// <param name="output">Shows what becomes reachable.</param>
    public static void Announce(
        Session session, string? newAddress, bool startsTls, bool allowsTrust, Output output)
    {
        var rules = session.Rows(WokenRules, newAddress, startsTls)
            .Select(row => (IsOpen: (bool)row!["is_open"]!, Text: $"{row["rule"]}")).ToArray();
        string change = newAddress is null ? "with TLS" : $"at {newAddress}";
        if (!allowsTrust && rules.Any(rule => rule.IsOpen))
        {
            throw new CommandException(
                ExitCode.Refused,
                $"the server has to be reachable {change}, where pg_hba.conf would admit clients "
                    + "without a password",
                "Change the method of these rules to scram-sha-256, or remove them. If they are "
                    + "meant, run this again with --allow-trust.",
                string.Concat(rules.Where(rule => rule.IsOpen).Select(rule => $"\n{rule.Text}")));
        }

        if (newAddress is not null || rules.Length > 0)
        {
            output.Step(
                "Access",
                $"the server becomes reachable {change}, " + (rules.Length == 0
                    ? "where pg_hba.conf admits only pgraft's roles"
                    : "where these rules of pg_hba.conf begin to apply:"
                        + string.Concat(rules.Select(rule => $"\n          {rule.Text}"))));
        }
    }
}

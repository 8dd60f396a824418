// One duty of one host that has answered, and the commands that can be given to it.
// Threading: immutable. Failure: CommandException for an address that is none.
namespace PgRaft.Cli.Services;

internal sealed record Post(string Name, HostEntry Entry, Holding Has, int WantedMajor)
{
    public string Address => Endpoint.ParseHost(Entry.Address);

    public string Contact =>
        $"{new Endpoint(Has.Own?.Host ?? Address, Has.Port ?? Endpoint.UsualPort)}";

    public Duty Duty => Has.Duty;

    public string Word => $"{Duty}".ToLowerInvariant();

    /// <summary>The options that say where a new member or pooler is.</summary>
    public string[] Place =>
    [
        $"--address={Address}",
        .. Duty == Duty.Pooler ? Option("--pool-mode", Entry.PoolMode)
            : Option("--zone", Entry.Zone),
    ];

    /// <summary>The user's further options for a command.</summary>
    public string[] OptionsFor(string command) => Entry.Options?.GetValueOrDefault(command) ?? [];

    /// <summary>The program is that of the wanted version, because units keep its path.</summary>
    public Errand Run(string text, params string[] words) => new(
        Name, text,
        [
            $"/usr/lib/postgresql/{WantedMajor}/bin/pgraft", .. words, "--json",
            .. Option("-D", Has.Directory),
        ]);

    public Errand Invite() => Run("make a token", "token", "--ttl=15m");

    public Errand AwaitHealth()
    {
        var step = Run("see that the cluster is healthy", "inventory", "await");
        return step with { Check = step.Command };
    }

    private static string[] Option(string name, string? value) =>
        value is [_, ..] ? [name, value] : [];
}

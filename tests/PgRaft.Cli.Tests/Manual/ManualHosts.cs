// The five hosts of the manual, 10.0.1.11 to 10.0.1.15. Each is a network namespace with a
// directory of its own. Commands and their output are translated between the manual's addresses
// and paths and the real ones.
//
// There is no systemd here, so commands run as PostgreSQL's user, and a shell function does what
// the units would do. tests/hosts has the same tasks with systemd and the package.
//
// Threading: one test. Failure: a command's status is returned, not thrown.
using System.Text.RegularExpressions;

namespace PgRaft.Cli.Tests.Manual;

/// <param name="network">Has the hosts.</param>
/// <param name="sites">One for each host.</param>
/// <param name="shared">The directory that all hosts have as /mnt. It is in their PATH too.</param>
internal sealed class ManualHosts(HostNetwork network, Site[] sites, string shared)
{
    public const int Count = 5;

    private const string Subnet = "10.0.1.";
    private const string Data = "/var/lib/postgresql/15/main";
    private const string Programs = "/usr/lib/postgresql/15/bin";

    // A witness or a pooler is the only thing on its host, where the program would find it. For a
    // copy from the backups, it finds the host's server as Debian's tools would.
    private const string Functions = """
        pg_ctl() { command pg_ctl -s -w -t 90 -l "$ROOT/log" "$@"; }
        sudo() { if [ "$1 $2" = '-u postgres' ]; then shift 2; fi; "$@"; }
        systemctl() {
            case $1 in stop | restart) pgraft before-stop >/dev/null 2>&1 ;; esac
            pg_ctl "$1" 2>/dev/null
        }
        pgraft() {
            case " $* " in
                *' --copy '*)
                    local -x PG_CLUSTER_CONF_ROOT=$ROOT/etc
                    mkdir -p etc/15/main postgresql
                    echo "data_directory = '$PGDATA'" >etc/15/main/postgresql.conf ;;
                *' -D '*) ;;
                *' --witness '*) set -- "$@" -D "$ROOT/pgraft-witness" ;;
                *' --pooler '*) set -- "$@" -D "$ROOT/pgraft-pooler" ;;
                *) [ ! -d "$ROOT/pgraft-witness" ] || set -- "$@" -D "$ROOT/pgraft-witness" ;;
            esac
            command pgraft "$@"
        }
        """;

    // A restore without a member watches the repository for 75 s, beside its work.
    private static readonly TimeSpan BlockLimit = Command.Deadline + TimeSpan.FromSeconds(75);

    private string _token = "";

    /// <summary>Runs shell commands. TOKEN in them is the join token that was printed last, and
    /// '10 minutes ago' is the time in the file /mnt/earlier.</summary>
    public async Task<CommandResult> RunAsync(int host, string commands)
    {
        var site = sites[host - 1];
        string real = commands.Replace(Data, site.Data).Replace("/var/lib/", $"{site.Root}/")
            .Replace("'10 minutes ago'", "\"$(cat /mnt/earlier)\"").Replace("/mnt/", $"{shared}/")
            .Replace(Subnet, network.Subnet).Replace("TOKEN", _token);
        string script = $"""
            exec 2>&1 </dev/null
            export ROOT='{site.Root}' PGDATA='{site.Data}' PGHOST=@pgraft
            export PATH='{TestRun.BinDirectory}:{shared}':"$PATH" no_proxy='*'
            cd "$ROOT"
            {Functions}
            {real}
            """;
        var result = await Command.TryRunAsync(
            BlockLimit, "env",
            [.. site.OnHost, "runuser", "-u", TestRun.ServerUser, "--", "bash", "-ec", script]);
        if (Regex.Match(result.Output, @"--token (\S{20,})") is { Success: true } printed)
        {
            _token = printed.Groups[1].Value;
        }

        return new(result.Status, result.Output.Replace(site.Data, Data)
            .Replace(TestRun.BinDirectory, Programs).Replace($"{shared}/", "/mnt/")
            .Replace($"{site.Root}/", "/var/lib/").Replace(network.Subnet, Subnet));
    }

    /// <summary>Gives a host one more address.</summary>
    public Task AddAddressAsync(int host, string address) => network.RunOnAsync(
        host, $"ip addr add {address.Replace(Subnet, network.Subnet)}/24 dev {HostNetwork.Device}");
}

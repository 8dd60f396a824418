// A fault that leaves a host running: one of its disks hangs, fails, is read-only or is slow, or
// its link loses packets, flaps or works one way.
//
// Why it is hard: a frozen file system outlives the run, and its processes cannot be killed. So a
// script in a session of its own holds each fault, and ends it when its input closes, however this
// process has ended.
// Threading: one task. Failure: a fault that does not begin, or does not last, throws.
using System.Diagnostics;
using PgRaft.Harness;

namespace PgRaft.Chaos.Database;

internal sealed class GreyFault : IAsyncDisposable
{
    // The arguments are the commands that begin and end it, and the seconds with and without it.
    private const string Holder = """
        trap '' TERM INT HUP PIPE
        drop() {
            { echo '*filter'; for rule; do echo "-A $rule -j DROP"; done; echo COMMIT; } |
                iptables-restore --wait=5
        }
        lasts() { read -r -t "$1"; [ $? -gt 128 ]; }
        eval "$1" || exit
        echo begun
        while lasts "$3"; do
            eval "$2" || exit
            lasts "$4" || exit 0
            eval "$1" || exit
        done
        eval "$2"
        """;

    // A shell would start three programs between two freezes. On a busy machine the disk would
    // work for a fifth of the time or more, which is a milder fault than the tests expect.
    private const string SlowDiskHolder = """
        $SIG{$_} = 'IGNORE' for qw(TERM INT HUP PIPE);
        my ($FIFREEZE, $FITHAW) = (0xC0045877, 0xC0045878);
        sub lasts { select(my $input = "\1", undef, undef, shift) == 0 }
        system('mountpoint', '-q', $ARGV[0]) == 0 or die "$ARGV[0] is not mounted\n";
        open(my $disk, '<', $ARGV[0]) or die "open: $!\n";
        ioctl($disk, $FIFREEZE, 0) or die "freeze: $!\n";
        syswrite(STDOUT, "begun\n");
        while (lasts(0.9)) {
            ioctl($disk, $FITHAW, 0) or die "thaw: $!\n";
            lasts(0.01) or exit;
            ioctl($disk, $FIFREEZE, 0) or die "freeze: $!\n";
        }
        ioctl($disk, $FITHAW, 0) or die "thaw: $!\n";
        """;

    // Without the first command, a disk that is gone would stand for the machine's own.
    private const string Freeze = "mountpoint -q \"$0\" && fsfreeze -f \"$0\"";
    private const string Thaw = "fsfreeze -u \"$0\"";
    private const string In = $"INPUT -i {HostNetwork.Device}";
    private const string Out = $"OUTPUT -o {HostNetwork.Device}";
    private const string Tenth = "-m statistic --mode random --probability 0.1";
    private const string Day = "86400";

    private readonly List<Process> _holders = [];
    private volatile bool _hasEnded;

    public static IReadOnlyList<string> OfDisks { get; } =
    [
        .. from disk in SeparateDisks.Names
           from how in (string[])["hangs", "fails", "read-only", "slow"]
           select $"{disk}-{how}",
    ];

    public static IReadOnlyList<string> Kinds { get; } =
        [.. OfDisks, "link-loses", "link-flaps", "link-deaf", "link-mute", "link-no-clients"];

    /// <summary>Whether the fault lasts until <see cref="SeparateDisks.RepairAsync"/>.</summary>
    public static bool NeedsRepair(string kind) => kind.Split('-', 2)[1] is "fails" or "read-only";

    /// <summary>Begins a fault on the hosts of these servers. Disposing of it ends it.</summary>
    public static async Task<GreyFault> BeginAsync(
        string kind, DatabaseHosts hosts, IEnumerable<TestServer> servers)
    {
        var fault = new GreyFault();
        string[] words = kind.Split('-', 2);
        try
        {
            foreach (var server in servers)
            {
                await (words[0] == "link"
                    ? fault.HarmLinkAsync(words[1], server, hosts)
                    : fault.HarmDiskAsync(words[1], server, hosts.DisksOf(server)[words[0]]));
            }

            return fault;
        }
        catch
        {
            await fault.DisposeAsync();
            throw;
        }
    }

    public async ValueTask DisposeAsync()
    {
        _hasEnded = true;
        _holders.ForEach(holder => holder.StandardInput.Close());
        await Task.WhenAll(_holders.Select(async holder =>
        {
            using (holder)
            {
                string errors = await holder.StandardError.ReadToEndAsync();
                await holder.WaitForExitAsync();
                if (holder.ExitCode != 0)
                {
                    throw new InvalidOperationException($"a fault has not worked: {errors}");
                }
            }
        })).WaitAsync(Command.Deadline);
    }

    private Task HarmDiskAsync(string how, TestServer server, LoopDisk disk) => how switch
    {
        "hangs" => HoldAsync(server, disk.Path, Freeze, Thaw),
        "slow" => StartHolderAsync(server, "perl", "-e", SlowDiskHolder, disk.Path),
        "fails" => Task.Run(disk.ShutDown),
        _ => Command.RunAsync("mount", "-o", "remount,abort", disk.Path),
    };

    // Only packets that arrive are lost at random, because TCP is told of those that its own host
    // drops. Clients and poolers have this process's address.
    private Task HarmLinkAsync(string how, TestServer server, DatabaseHosts hosts) => how switch
    {
        "loses" => HoldAsync(server, how, $"drop '{In} {Tenth}'", "drop"),
        "flaps" => HoldAsync(server, how, $"drop '{In}' '{Out}'", "drop", "0.8", "1.5"),
        "deaf" => HoldAsync(server, how, $"drop '{In}'", "drop"),
        "mute" => HoldAsync(server, how, $"drop '{Out}'", "drop"),
        _ => HoldAsync(server, how, $"drop '{In} -s {hosts.Network!.OwnAddress}'", "drop"),
    };

    private Task HoldAsync(
        TestServer server, string subject, string begin, string end, string with = Day,
        string without = "0.01") =>
        StartHolderAsync(server, "bash", "-c", Holder, subject, begin, end, with, without);

    private async Task StartHolderAsync(TestServer server, params string[] command)
    {
        string network = ServerPlace.FileOf(server.Place.NetworkNamespace!);
        var holder = Process.Start(new ProcessStartInfo(
            "setsid", ["nsenter", $"--net={network}", .. command])
        {
            RedirectStandardInput = true,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
            WorkingDirectory = "/",
        })!;
        _holders.Add(holder);

        // An interrupted run must end the fault before it unmounts the disk.
        TestRun.AtEnd(() =>
        {
            if (!_hasEnded)
            {
                holder.StandardInput.Close();
                holder.WaitForExit(Command.Deadline);
            }
        });
        if (await holder.StandardOutput.ReadLineAsync().WaitAsync(Command.Deadline) is null)
        {
            throw new InvalidOperationException(
                $"a fault has not begun on node {server.NodeId}");
        }
    }
}

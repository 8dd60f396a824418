// The unit of systemd that runs "pgraft before-stop" whenever the server's unit is stopped. The
// server's RestartPolicy is added and removed with it.
//
// It is ordered after the server's unit, so systemd stops it first, and before the network. A
// drop-in could not do that: its ExecStop would run after Debian's, which has stopped the server.
// Threading: one thread. Failure: CommandException.
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Member;

internal sealed partial class StopUnit(
    LocalServer server, Installation installation, string unit, bool isReplica)
{
    private const string NoRestart = "systemd does not start this server again if it is killed";

    private string Lack => isReplica
        ? "poolers are not told before a stop or a reboot of this read replica"
        : "a stop or a reboot of this server as the primary does not switch over first";

    private string Purpose => isReplica
        ? "tells the poolers before this server stops"
        : "switches over before this server stops";

    private string Overridden => $"Look for another \"Restart=\" in: systemctl cat {unit}";

    private string Name => $"pgraft-before-stop-{unit.Replace('@', '-')}";

    private string Command => $"sudo pgraft before-stop --install -D {server.Data}";

    /// <summary>Returns null if no unit runs the server.</summary>
    public static StopUnit? Of(LocalServer server)
    {
        if (!Systemd.IsRunning || server.Major is not { } major)
        {
            return null;
        }

        var membership = Journal.Read(server)?.Membership;
        var installation = Installation.Find(server, major);
        var launch = membership?.Launch.Refresh(server) ?? Launch.Of(server);

        // The unit's name is checked, because root uses it, and it may come from a journal that the
        // owner can write.
        return new ServerControl(server, installation, launch).FindUnit() is { } unit
            && UnitName().IsMatch(unit)
            ? new(server, installation, unit, membership?.Member.ReplicaOf is not null)
            : null;
    }

    /// <summary>pgraft before-stop --install.</summary>
    public static ExitCode Install(LocalServer server, Output output)
    {
        var unit = Of(server) ?? throw new CommandException(
            ExitCode.Refused, "no unit of systemd runs this server",
            "Have whatever stops the server run \"pgraft before-stop\" first.");
        unit.Write(output);
        output.Result(new JsonObject { ["unit"] = unit.Name }, $"{unit.Name} now {unit.Purpose}.");
        return ExitCode.Done;
    }

    // The unit comes after Debian's postgresql.service, because "systemctl stop postgresql" waits
    // only for such units. The "-" makes it no error if the program has been removed. A manual stop
    // of this unit alone is refused, because it would switch over for nothing.
    public static string TextOf(string unit, string program, string directory, string user) => $"""
        [Unit]
        Description=Switchover before {unit} stops
        After={unit} postgresql.service network.target network-online.target
        PartOf={unit}
        RefuseManualStop=yes

        [Service]
        Type=oneshot
        RemainAfterExit=yes
        User={user}
        ExecStart=/bin/true
        ExecStop=-{Systemd.Quote(program)} before-stop -D {Systemd.QuoteArgument(directory)}
        TimeoutStopSec=2min
        SyslogIdentifier=pgraft

        [Install]
        WantedBy={unit}

        """;

    /// <summary>Adds both at the end of a setup. A failure is only a warning, because the setup has
    /// succeeded.</summary>
    public void Add(Output output)
    {
        try
        {
            Write(output);
            output.Step("Service", $"{Name} {Purpose}");
        }
        catch (Exception e) when (e is CommandException or IOException)
        {
            if (Finding() is { } lack)
            {
                output.Step("Warning", $"{lack["finding"]}: {e.Message}. Run: {Command}");
            }
        }
    }

    /// <summary>The shell commands with which root adds and removes both for a
    /// <see cref="UnitSocket"/>.</summary>
    public (string Add, string Remove) CommandsFor(string user)
    {
        var (file, policy) = (Systemd.FileOf(Name), RestartPolicy.FileOf(unit));
        string name = UnitSocket.Quote(Name);
        bool hasOwnRule =
            Systemd.IsRunning && !File.Exists(policy) && RestartPolicy.IsInForce(unit);
        return (
            $"""
            {UnitSocket.Put(file, TextOf(unit, installation.PathOf("pgraft"), server.Data, user))}
            {(hasOwnRule ? "" : UnitSocket.Put(policy, RestartPolicy.TextOf(server.Data)))}
            systemctl enable --now {name}
            """,
            $"""
            [ ! -e {UnitSocket.Quote(file)} ] || systemctl disable {name}
            rm -f {UnitSocket.Quote(file)} {UnitSocket.Quote(policy)}
            rmdir {UnitSocket.Quote(Libc.ParentOf(policy))} 2>/dev/null || :
            systemctl daemon-reload
            """);
    }

    /// <summary>It is called after the server has stopped.</summary>
    public void Remove(Output output)
    {
        if (new UnitSocket(unit) is { IsUsable: true } socket)
        {
            Programs.Checked(socket.Name, socket.Ask(UnitSocket.RemoveStopUnit));
        }

        Remove(Systemd.FileOf(Name), "disable and delete", () => Systemd.Remove(Name, false));
        Remove(RestartPolicy.FileOf(unit), "delete", () => RestartPolicy.Remove(unit));

        void Remove(string file, string advice, Action remove)
        {
            if (File.Exists(file) && Owner.Assumed is null)
            {
                output.Step("Warning", $"as root, {advice} {file}");
            }
            else if (File.Exists(file))
            {
                remove();
            }
        }
    }

    /// <summary>Returns the finding for "pgraft check", or null if all is well. One is enough,
    /// because the same command adds whatever is missing.</summary>
    public JsonObject? Finding()
    {
        int? id = Journal.Read(server)?.Membership.Member.NodeId;
        string advice = $"Run on each server's host: {Command}";
        return !Systemd.IsEnabled(Name)
            ? FindingRow.Of(id, "notice", unit, Lack, advice, code: "stop_unit_missing")
            : RestartPolicy.IsInForce(unit) ? null
            : FindingRow.Of(
                id, "notice", unit, NoRestart,
                File.Exists(RestartPolicy.FileOf(unit)) ? Overridden : advice,
                code: "restart_policy_missing");
    }

    [GeneratedRegex(@"\A[A-Za-z0-9][A-Za-z0-9:_.@\\-]*\.service\z")]
    private static partial Regex UnitName();

    private void WriteAsRoot()
    {
        var owner = Owner.Assumed ?? throw new CommandException(
            ExitCode.Refused, "only root can add a unit of systemd", "Run pgraft with sudo.");

        // The unit prefers the program of the server's own version, whose package stays installed
        // as long as the server does.
        string program = File.Exists(installation.PathOf("pgraft"))
            && !installation.BinDirectory.Any(char.IsControl)
            ? installation.PathOf("pgraft")
            : Environment.ProcessPath!;
        Systemd.Add(Name, TextOf(unit, program, server.Data, owner.Name));
        RestartPolicy.Add(unit, server.Data);
    }

    private void Write(Output output)
    {
        if (new UnitSocket(unit) is { IsUsable: true } socket)
        {
            Programs.Checked(socket.Name, socket.Ask(UnitSocket.AddStopUnit));
        }
        else
        {
            WriteAsRoot();
        }

        if (RestartPolicy.IsInForce(unit))
        {
            output.Step("Service", $"{unit} starts this server again if it is killed");
        }
        else
        {
            output.Step("Warning", $"{NoRestart}. {Overridden}");
        }
    }
}

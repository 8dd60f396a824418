// The unit of systemd that runs "pgraft before-stop" whenever the server's unit is stopped.
//
// It is ordered after the server's unit, so systemd stops it first, and before the network. A
// drop-in could not do that: its ExecStop would run after Debian's, which has stopped the server.
// Threading: one thread. Failure: CommandException.
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Member;

internal sealed partial class StopUnit(LocalServer server, Installation installation, string unit)
{
    private const string Lack =
        "a stop or a reboot of this server as the primary does not switch over first";

    private string Name => $"pgraft-before-stop-{unit.Replace('@', '-')}";

    private string Command => $"sudo pgraft before-stop --install -D {server.Data}";

    /// <summary>Returns null if no unit runs the server, or if it is a read replica, which is never
    /// promoted.</summary>
    public static StopUnit? Of(LocalServer server)
    {
        if (!Systemd.IsRunning || server.Major is not { } major)
        {
            return null;
        }

        var membership = Journal.Read(server)?.Membership;
        var installation = Installation.Find(server, major);
        var launch = server.Postmaster is null && membership is not null
            ? membership.Launch
            : Launch.Of(server);

        // The unit's name is checked, because root uses it, and it may come from a journal that the
        // owner can write.
        return membership?.Member.ReplicaOf is null
            && new ServerControl(server, installation, launch).FindUnit() is { } unit
            && UnitName().IsMatch(unit)
            ? new(server, installation, unit)
            : null;
    }

    /// <summary>pgraft before-stop --install.</summary>
    public static ExitCode Install(LocalServer server, Output output)
    {
        var unit = Of(server) ?? throw new CommandException(
            ExitCode.Refused, "no unit of systemd runs this server, or it is a read replica",
            "Have whatever stops the server run \"pgraft before-stop\" first.");
        unit.Write();
        output.Result(
            new JsonObject { ["unit"] = unit.Name },
            $"{unit.Name} now switches over before this server stops as the primary.");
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

    /// <summary>Adds the unit at the end of a setup. A failure is only a warning, because the setup
    /// has succeeded.</summary>
    public void Add(Output output)
    {
        try
        {
            Write();
            output.Step("Service", $"{Name} switches over before this server stops");
        }
        catch (Exception e) when (e is CommandException or IOException)
        {
            output.Step("Warning", $"{Lack}: {e.Message}. Run: {Command}");
        }
    }

    /// <summary>It is called after the server has stopped.</summary>
    public void Remove(Output output)
    {
        if (!File.Exists(Systemd.FileOf(Name)))
        {
            return;
        }

        if (Owner.Assumed is null)
        {
            output.Step("Warning", $"as root, disable and delete {Systemd.FileOf(Name)}");
            return;
        }

        Systemd.Remove(Name, stops: false);
    }

    /// <summary>Returns the finding for "pgraft check", or null if all is well.</summary>
    public JsonObject? Finding() => Systemd.IsEnabled(Name) ? null : FindingRow.Of(
        Journal.Read(server)?.Membership.Member.NodeId, "notice", unit, Lack,
        $"Run on each server's host: {Command}",
        code: "stop_unit_missing");

    [GeneratedRegex(@"\A[A-Za-z0-9][A-Za-z0-9:_.@\\-]*\.service\z")]
    private static partial Regex UnitName();

    private void Write()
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
    }
}

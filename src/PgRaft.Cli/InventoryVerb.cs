// The verb inventory, which makes the decisions of the role for Ansible; see Verbs.cs.
// Threading: one thread. Failure: CommandException.
using System.CommandLine;
using System.Text.Json;
using System.Text.Json.Nodes;
using PgRaft.Cli.Commands;
using PgRaft.Cli.Data;
using PgRaft.Cli.Host;
using PgRaft.Cli.Services;
using static PgRaft.Cli.Member.Options;

namespace PgRaft.Cli;

internal sealed partial class Verbs
{
    private static readonly Argument<Duty> HostsDuty = new("DUTY")
    {
        Description = "What the host is meant to run.",
    };

    private Command InventoryVerb() => Verb(
        "inventory", "Make the decisions of the role for Ansible, which runs this.",
        [
            Verb(
                "look", "Print what this host has of a cluster.", [HostsDuty, Address], LookAtHost,
                "inventory look server"),
            Verb(
                "plan", "Read what all hosts have from standard input, and print the steps.", [],
                _ => PlanInventory(), "inventory plan"),
            Verb(
                "await", "Wait until the cluster is healthy.", [],
                g => ShowChange(new Renewal(Member(g), output).AwaitHealth()), "inventory await"),
            Verb(
                "renew", "Restart a unit if its programs were replaced, and wait for it.",
                [HostsDuty, CheckOnly], Renew, "inventory renew pooler"),
            Verb(
                "extension", "On the primary, update the extension in all databases.", [CheckOnly],
                g => ShowChange(new Renewal(Member(g), output).UpdateExtension()),
                "inventory extension"),
        ],
        _ => throw new CommandException(
            ExitCode.Usage, "inventory needs one of its commands", "See ansible.md."),
        "inventory look server");

    private static Inventory ReadInventory()
    {
        try
        {
            string text = Logins.ReadFile("-")!;
            return JsonSerializer.Deserialize(text, InventoryJson.Default.Inventory)
                ?? throw new JsonException();
        }
        catch (JsonException e)
        {
            throw new CommandException(
                ExitCode.Usage, $"the inventory has a wrong value at {e.Path}",
                "Compare its variables with ansible.md. Options are lists of texts.");
        }
    }

    private ExitCode LookAtHost(ParseResult given)
    {
        if (given.GetValue(Address) is { } address)
        {
            Network.RequireOwn(Endpoint.ParseHost(address));
        }

        var duty = given.GetValue(HostsDuty);
        var found = duty != Duty.Server ? HostLook.AtService(duty)
            : given.GetValue(DataDirectory) is null && ServerFinder.All() is []
                ? HostLook.WithoutServer()
            : HostLook.AtServer(FindMemberAmongServers(given) ?? Server(given), output);
        return ShowJson(JsonSerializer.SerializeToNode(found, InventoryJson.Default.Holding)!);
    }

    // If a cluster is to begin, this runs on its first server, which reaches the repository.
    private ExitCode PlanInventory()
    {
        var inventory = ReadInventory();
        string text = inventory.FileText.TrimStart('\uFEFF');
        var backups = inventory.FileName is "" ? null
            : Wishes.Parse(text, inventory.FileName, isStrict: true).Backups;
        var agenda = new InventoryPlan(inventory).Make();
        if (agenda.Begins && RepositoryPlace.Read(backups?.Repo, backups?.OptionsFile) is { } place)
        {
            var beginning = new Beginning(restore: null, backups);
            RepositoryReader.LeaveRoot(place);
            try
            {
                beginning.RequireNoOtherBackups();
            }
            catch (CommandException e)
            {
                throw new CommandException(
                    e.Code, e.Message,
                    "A new cluster needs an empty backups.repo that it can read. To get a lost "
                        + "one back, run \"pgraft restore\" on one server first; see ansible.md.",
                    e.Detail);
            }
        }

        var result = JsonSerializer.SerializeToNode(agenda, InventoryJson.Default.Agenda)!;
        result["changed"] = false;
        Array.ForEach(agenda.Differences, text => output.Step("Differs", text));
        return ShowJson(result);
    }

    private ExitCode Renew(ParseResult given) => ShowChange(
        given.GetValue(HostsDuty) is not Duty.Server and var duty
        && HostLook.ServiceOf(duty) is var service
            ? new Renewal(service.Find(null), output).RenewService(service)
            : new Renewal(Member(given), output).RenewServer());

    private ExitCode ShowJson(JsonNode result)
    {
        output.Result(result, result.ToJsonString(ForPeople));
        return ExitCode.Done;
    }

    private ExitCode ShowChange(bool isDue)
    {
        bool isLeft = isDue && output.IsRehearsal;
        output.Result(
            new JsonObject { ["changed"] = isDue && !isLeft },
            isLeft ? "A change is due." : isDue ? "That is done." : "Nothing was changed.");
        return isLeft ? ExitCode.Degraded : ExitCode.Done;
    }
}

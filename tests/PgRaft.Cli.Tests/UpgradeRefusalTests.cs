// The refusals of pgraft upgrade that protect data. One major version is enough for them, because
// the test writes the journal that an upgrade would have left.
using System.Text.Json.Nodes;
using PgRaft.Cli.Commands;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class UpgradeRefusalTests : ProgramTest
{
    private const string Rival = "would be a second primary";
    private const string StillMember = "a member of a cluster that runs";

    private Site _site = null!;
    private Membership _member = null!;
    private UpgradeProgress _plan = null!;

    private LocalServer Server => new(_site.Data, _site.Config);

    [Fact]
    public async Task An_upgrade_gives_up_no_data_that_is_still_needed()
    {
        string[] follow = NewMajor.Follow(await StartAsync());
        await RefusesAsync("there would be no way back", "upgrade", "--to", "99");
        await RefusesAsync("keeps no way back", "upgrade", "--back");
        await WriteAsync($"{_site.Home}/upgrade/state", "");
        await RefusesAsync(StillMember, "upgrade", "--back");

        await BeforeFollowingAsync(follow);
        await AfterAnUpgradeAsync();
        await InTheNewPlaceAsync();
        await BeforeTheDeletionAsync();
    }

    [Fact]
    public async Task An_upgrade_or_a_restore_that_was_cut_makes_no_second_primary()
    {
        await StartAsync();
        await _site.CrashAsync();
        var (other, _) = await NewClusterAsync(null, "--name", "other");
        _plan = new(
            _plan.Task, _plan.Old, _plan.New, _plan.Transfer,
            [_member.Member with { NodeId = 2, Port = other.Port }]);
        string[] upgrade = ["upgrade", "--to", $"{_member.Major}"];
        await WriteAsync($"{_site.Home}/upgrade/state", "");
        await WriteAsync($"{_site.Home}/upgrade/servers", $"2 {other.Address}:{other.Port}\n");
        await WriteAsync($"{_plan.Old.Aside}/{NewData.DisabledControl}", "");

        await LeaveAsync(_plan);
        await RefusesAsync("the upgraded cluster still runs", "upgrade", "--back");
        Assert.True(UpgradeOperation.Read(Server)!.Progress.IsDone, "the way back has begun");
        await LeaveAsync(_plan with { Task = UpgradeTask.Back }, Progress.Preparing);
        await RefusesAsync("the upgraded cluster still runs", "upgrade", "--back");
        await LeaveAsync(_plan, "Founding");
        await RefusesAsync(Rival, upgrade);
        await RefusesAsync("without this host's upgrade", "status");
        await LeaveAsync(_plan with { Task = UpgradeTask.Back }, "Inviting");
        await RefusesAsync(Rival, "upgrade", "--back");
        await LeaveAsync(_plan, "Upgrading");
        await RefusesAsync(Rival, "undo");

        // A standby that was recovered is a primary that still takes the old password. That is
        // enough, also if this host does not know its generation.
        await WriteAsync($"{_site.Home}/raft/servers", "");
        await WriteAsync(
            $"{_site.Home}/upgrade/member/pgpass", File.ReadAllText($"{other.Home}/pgpass"));
        await LeaveAsync(_plan, "Founding");
        await RefusesAsync(Rival, upgrade);
        await LeaveAsync(_plan);
        await RefusesAsync("the upgraded cluster still runs", "upgrade", "--back");

        await LeaveRestoreAsync(new() { [2] = new(other.Address, other.Port) }, []);
        await RefusesAsync(Rival, "restore");
        await LeaveRestoreAsync([], [new("localhost", other.Port)]);
        await RefusesAsync("members of that cluster still run", "restore");

        // After a recovery of this host's own generation, only the identity differs.
        await WriteAsync($"{_site.Home}/pgpass", File.ReadAllText($"{other.Home}/pgpass"));
        await WriteAsync($"{_site.Home}/raft/servers", "generation 0-1\n");
        await LeaveRestoreAsync(new() { [2] = new(other.Address, other.Port) }, []);
        await RefusesAsync(Rival, "restore");
    }

    // The program waits half a minute for that server.
    [Fact]
    [Trait("Category", "long")]
    public async Task An_upgrade_does_not_begin_while_a_server_is_down()
    {
        var invitation = await StartAsync();
        var standby = await JoinAsync(invitation);
        await JoinAsync(invitation);
        await standby.CrashAsync();
        await Poll.UntilAsync(
            "its loss is noticed",
            () => _site.SqlAsync("SELECT role FROM pgraft.cluster WHERE node_id = 2"),
            role => role == "unknown", TimeSpan.FromSeconds(90));

        await RefusesAsync("node 2 cannot be checked", "upgrade", "--to", "99");
    }

    private async Task<JsonNode> StartAsync()
    {
        (_site, var invitation) = await NewClusterAsync();
        _member = Journal.Read(Server)!.Membership;
        var now = new Side(
            _member.Major, TestRun.BinDirectory, _site.Data, _site.Config, null,
            $"{_site.Data}.old.1");
        _plan = new(
            UpgradeTask.Upgrade, now with { Major = now.Major - 1 }, now, Transfer.Copy, []);
        return invitation;
    }

    // The token is that of this very server, whose journal says that it is another one.
    private async Task BeforeFollowingAsync(string[] follow)
    {
        var witness = await NewSiteAsync();
        await WriteAsync($"{witness.Config}/witness.conf", "pgraft.cluster_id = 'other'\n");
        await witness.ExpectAsync(3, "this host belongs to other", follow);
        await PretendAsync(_member with { Cluster = "other" });
        await RefusesAsync("this host belongs to other", follow);
        await PretendAsync(_member with { Major = 99 });
        await RefusesAsync("of which this host has no data", follow);
        await PretendAsync(_member with { Major = _plan.Old.Major });
        await RefusesAsync(StillMember, follow);
        await PretendAsync(_member);

        await LeaveAsync(_plan with { Old = _plan.Old with { Major = 1 }, New = _plan.Old });
        await RefusesAsync("keeps a way back", follow);
        await LeaveAsync(_plan with { Old = _plan.New, New = _plan.New with { Major = 99 } });
        await RefusesAsync(StillMember, follow);
    }

    private async Task AfterAnUpgradeAsync()
    {
        await LeaveAsync(_plan with { Transfer = Transfer.Link });
        await RefusesAsync("keeps a way back", "upgrade", "--to", "99");
        await RefusesAsync("shares its files", "upgrade", "--back");
        await LeaveAsync(_plan with { New = _plan.New with { Major = 99 } });
        await RefusesAsync("has not joined", "upgrade", "--finish");
        await LeaveAsync(_plan, "Placing");
        await RefusesAsync("has not finished", "upgrade", "--finish");
        await LeaveAsync(_plan with { Task = UpgradeTask.Finish }, Progress.Preparing);
        await RefusesAsync("has not finished", "upgrade", "--back");

        await LeaveAsync(_plan);
        await WriteAsync($"{_plan.Old.Aside}/PG_VERSION", $"{_plan.Old.Major}\n");
        await RefusesAsync("no longer has the old data", "upgrade", "--back");
        await RefusesAsync("not the data that the upgrade has left", "upgrade", "--finish");
    }

    // Debian's cluster of the new version has got a database since the plan was made. The way back
    // first finishes the step that drops that cluster.
    private async Task InTheNewPlaceAsync()
    {
        string root = await TestRun.NewDirectoryAsync("debian");
        var next = new Side(
            99, TestRun.BinDirectory, $"{root}/data", $"{root}/etc/99/main", "99/main", "");
        await WriteAsync($"{next.Data}/PG_VERSION", "99\n");
        await WriteAsync($"{next.Data}/base/16384/1259", "");
        Assert.Contains("is not empty", Assert.Throws<CommandException>(
            new DebianClusters(_plan.Old, next).RequireFreePlace).Message);

        await WriteAsync($"{next.Config}/postgresql.conf", $"data_directory = '{next.Data}'\n");
        await LeaveAsync(_plan with { Task = UpgradeTask.Follow, New = next }, Progress.Preparing);
        _site.Variables = [$"PG_CLUSTER_CONF_ROOT={root}/etc"];
        await RefusesAsync("the cluster 99/main is in use", "upgrade", "--back");
        _site.Variables = [];
    }

    private async Task BeforeTheDeletionAsync()
    {
        await LeaveAsync(_plan with { Old = _plan.New with { Aside = _site.Data } });
        await RefusesAsync("is in use", "upgrade", "--finish");
        await LeaveAsync(_plan);
        await WriteAsync($"{_plan.Old.Aside}/{NewData.DisabledControl}", "");
        await _site.CrashAsync();
        await RefusesAsync("no member of a cluster answers", "upgrade", "--finish");

        // The data of a host that has left its cluster can be cleaned up.
        File.Delete($"{_site.Home}/setup.json");
        await _site.ExpectAsync(3, "has not joined", "upgrade", "--finish");
        Finish.NoteRemoval(Server, _member with { SystemId = "1" });
        await Command.GiveToServerUserAsync(_site.Home);
        await _site.ExpectAsync(3, "has not joined", "upgrade", "--finish");
        Finish.NoteRemoval(Server, _member);
        await Command.GiveToServerUserAsync(_site.Home);
        await _site.ExpectAsync(0, "is deleted", "upgrade", "--finish");
        Assert.Empty(_site.OldData);
    }

    private async Task RefusesAsync(string reason, params string[] command)
    {
        var result = await _site.TryRunAsync(command);
        Assert.True(
            result.Status != 0 && result.Output.Contains(reason),
            $"not \"{reason}\", but {result.Status}: {result.Output}");
    }

    private Task PretendAsync(Membership member)
    {
        (Journal.Read(Server)! with { Membership = member }).Save();
        return Command.GiveToServerUserAsync($"{_site.Home}/setup.json");
    }

    private Task LeaveRestoreAsync(Dictionary<int, Endpoint> removed, Endpoint[] lost)
    {
        new Journal(Server, _member, new()
        {
            Verb = Restore.Verb,
            OldServers = removed,
            Restore = new(new("label", 1, null, null, null, null), null, true, true, lost),
        }).Enter("Founding");
        return Command.GiveToServerUserAsync(_site.Home);
    }

    private Task LeaveAsync(UpgradeProgress plan, string stage = Progress.Done)
    {
        UpgradeOperation.Begin(UpgradeOperation.JournalOf(_member, plan)).Enter(stage);
        return Command.GiveToServerUserAsync($"{_site.Home}/upgrade");
    }

    private static async Task WriteAsync(string path, string text)
    {
        await Command.TryRunAsServerUserAsync("mkdir", "-p", Path.GetDirectoryName(path)!);
        File.WriteAllText(path, text);
        await Command.GiveToServerUserAsync(path);
    }
}

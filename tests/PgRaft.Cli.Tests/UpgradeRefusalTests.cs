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
    private readonly List<string> _missed = [];
    private Site _site = null!;
    private Membership _member = null!;
    private UpgradeProgress _plan = null!;

    [Fact]
    public async Task An_upgrade_refuses_what_would_lose_data_or_make_a_second_primary()
    {
        (_site, _) = await NewClusterAsync();
        var (other, invitation) = await NewClusterAsync(null, "--name", "other");
        _member = Journal.Read(new LocalServer(_site.Data, _site.Config))!.Membership;
        var now = new Side(
            _member.Major, TestRun.BinDirectory, _site.Data, _site.Config, null,
            $"{_site.Data}.old.1");
        _plan = new(
            UpgradeTask.Upgrade, now with { Major = now.Major - 1 }, now, Transfer.Copy,
            [_member.Member with { NodeId = 2, Port = other.Port }]);

        await BeforeAnUpgradeAsync(invitation);
        await AfterAnUpgradeAsync(other);
        await LeaveAsync(_plan, "Founding");
        await RefusesAsync("without this host's upgrade", "status");
        await RefusesAsync("would be a second primary", "upgrade", "--to", $"{now.Major}");
        await LeaveAsync(_plan with { Task = UpgradeTask.Back }, "Inviting");
        await RefusesAsync("would be a second primary", "upgrade", "--back");
        await LeaveAsync(_plan, "Upgrading");
        await RefusesAsync("would be a second primary", "undo");
        await AfterACutRestoreAsync(other);
        Assert.True(_missed is [], string.Join('\n', _missed));

        // The data of a host that has left its cluster can be cleaned up.
        await LeaveAsync(_plan);
        File.Delete($"{_site.Home}/setup.json");
        await _site.ExpectAsync(3, "has not joined", "upgrade", "--finish");
        Finish.NoteRemoval(new(_site.Data, _site.Config), _member);
        await Command.GiveToServerUserAsync(_site.Home);
        await _site.ExpectAsync(0, "is deleted", "upgrade", "--finish");
        Assert.Empty(_site.OldData);
    }

    private async Task BeforeAnUpgradeAsync(JsonNode foreign)
    {
        await RefusesAsync("there would be no way back", "upgrade", "--to", "99");
        await RefusesAsync("that token is for other", NewMajor.Follow(foreign));
        await RefusesAsync("keeps no way back", "upgrade", "--back");
        await WriteAsync($"{_site.Home}/upgrade/state", "");
        await RefusesAsync("a member of a cluster that runs", "upgrade", "--back");
    }

    private async Task AfterAnUpgradeAsync(Site other)
    {
        await LeaveAsync(_plan with { Transfer = Transfer.Link });
        await RefusesAsync("keeps a way back", "upgrade", "--to", "99");
        await RefusesAsync("shares its files", "upgrade", "--back");
        await LeaveAsync(_plan with { New = _plan.New with { Major = 99 } });
        await RefusesAsync("has not joined", "upgrade", "--finish");
        await LeaveAsync(_plan, "Placing");
        await RefusesAsync("has not finished", "upgrade", "--finish");

        await LeaveAsync(_plan);
        await WriteAsync($"{_plan.Old.Aside}/PG_VERSION", $"{_plan.Old.Major}\n");
        await RefusesAsync("no longer has the old data", "upgrade", "--back");
        await RefusesAsync("not the data that the upgrade has left", "upgrade", "--finish");

        await WriteAsync($"{_plan.Old.Aside}/{NewData.DisabledControl}", "");
        await WriteAsync($"{_site.Home}/upgrade/servers", $"2 {other.Address}:{other.Port}\n");
        await _site.CrashAsync();
        await RefusesAsync("no member of a cluster answers", "upgrade", "--finish");
        await RefusesAsync("the upgraded cluster still runs", "upgrade", "--back");
    }

    private async Task AfterACutRestoreAsync(Site other)
    {
        new Journal(new(_site.Data, _site.Config), _member, new()
        {
            Verb = Restore.Verb,
            OldServers = new() { [2] = new(other.Address, other.Port) },
            Restore = new(new("label", 1, null, null, null, null), null, true, true, []),
        }).Enter("Founding");
        await Command.GiveToServerUserAsync(_site.Home);
        await RefusesAsync("would be a second primary", "restore");
    }

    // All refusals are tried, so that one run shows each that is missing.
    private async Task RefusesAsync(string reason, params string[] command)
    {
        var result = await _site.TryRunAsync(command);
        if (result.Status == 0 || !result.Output.Contains(reason))
        {
            _missed.Add($"{string.Join(' ', command)}: not \"{reason}\", but {result.Output}");
        }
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

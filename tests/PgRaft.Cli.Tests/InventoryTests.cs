// The plans that the role for Ansible carries out. tests/hosts/ansible.sh runs them on hosts.
using PgRaft.Cli.Services;

namespace PgRaft.Cli.Tests;

public sealed class InventoryTests
{
    private static readonly string[] Names = ["a", "b", "c", "w", "p"];

    // The letters say what a, b, c, the witness and the pooler have; see HoldingOf.
    [Theory]
    [InlineData("EEEEE", "a 15, a init, b join, c join, w join, p join, a apply, a await")]
    [InlineData("DEEEE", "a init, b join, c join, w join, p join, a apply, a await")]
    [InlineData("IEEEE", "a init, b join, c join, w join, p join, a apply, a await")]
    [InlineData("MMMMM", "b apply, b await")]
    [InlineData("EMMMM", "b remove, a join, b apply, b await")]
    [InlineData("EMMEM", "b remove, b remove, a join, w join, b apply, b await")]
    [InlineData("MMMME", "b remove, p join, b apply, b await")]
    [InlineData("JMMMM", "a join, b apply, b await")]
    [InlineData("EM---", "b remove, a join, b apply, b await")]
    public void A_setup_has_only_the_steps_that_are_needed(string hosts, string steps) =>
        Assert.Equal(steps, StepsOf(InventoryOf(hosts)));

    [Fact]
    public void A_cluster_begins_only_if_all_other_hosts_say_that_they_are_empty()
    {
        var all = Names.Aggregate(
            (IEnumerable<string>)[""],
            (begun, _) => begun.SelectMany(text => "EDMSNJ?-".Select(next => text + next)));

        Assert.Equal(
            ["EEEEE", "DEEEE"], all.Where(hosts => StepsOf(InventoryOf(hosts)).Contains(" init")));
    }

    [Theory]
    [InlineData("DMMMM", "a has data")]
    [InlineData("SMMMM", "the server of a is stopped")]
    [InlineData("MMMMS", "the pooler of p is stopped")]
    [InlineData("MM?MM", "c has not said")]
    public void A_host_that_differs_is_named_and_left_alone(string hosts, string difference)
    {
        var agenda = new InventoryPlan(InventoryOf(hosts)).Make();

        Assert.StartsWith(difference, Assert.Single(agenda.Differences));
        Assert.Contains("--no-restart", Assert.Single(agenda.Steps).Command);
    }

    [Fact]
    public void A_member_that_has_left_the_inventory_is_named_and_stays()
    {
        var inventory = InventoryOf("MMMMM");
        inventory.Groups[Duty.Witness] = [];

        Assert.Equal("b apply", StepsOf(inventory));
        Assert.Contains("remove 4", new InventoryPlan(inventory).Make().Differences[0]);
    }

    [Fact]
    public void Hosts_of_another_cluster_or_version_get_no_step()
    {
        var inventory = InventoryOf("EMMMM");
        Assert.Contains("and not in other", StepsOf(inventory with { Name = "other" }));
        Assert.Contains("and not 17", StepsOf(inventory with { Major = 17 }));

        var found = inventory.Hosts["c"].Found;
        found[0] = found[0] with { Cluster = found[0].Cluster! with { Identity = "recovered" } };
        Assert.Equal("b and c are in different clusters", StepsOf(inventory));
    }

    [Theory]
    [InlineData(
        "MMMMM",
        "b await, a renew, b await, c renew, b await, w renew, b await, b renew, b await, "
            + "p renew, b await, a extension, b extension, c extension")]
    [InlineData("M----", "a await, a renew, a await")]
    [InlineData("----M", "p renew")]
    [InlineData("MMSMM", "the server of c is stopped")]
    public void An_update_takes_the_primary_after_the_other_members(string hosts, string steps) =>
        Assert.Equal(steps, StepsOf(InventoryOf(hosts) with { Goal = Goal.Update }));

    [Theory]
    [InlineData("MMMMM", 17, "b upgrade, c upgrade, a upgrade, w upgrade, b await")]
    [InlineData("UNNNM", 17, "a upgrade, c upgrade, b upgrade, w upgrade, a await")]
    [InlineData("MMMMM", 15, "b await")]
    [InlineData("MM-MM", 17, "c is left out of this run")]
    public void An_upgrade_begins_on_the_primary_or_where_it_was_interrupted(
        string hosts, int major, string steps) => Assert.Equal(
        steps, StepsOf(InventoryOf(hosts) with { Goal = Goal.Upgrade, Major = major }));

    [Theory]
    [InlineData("1-2 r-xp 0 08:01 7  /usr/lib/postgresql/15/lib/pgraft.so (deleted)\n", true)]
    [InlineData("1-2 r-xp 0 08:01 7  /usr/lib/postgresql/15/lib/pgraft.so\n", false)]
    [InlineData("1-2 rw-s 0 00:01 7  /dev/zero (deleted)\n", false)]
    public void Only_replaced_code_asks_for_a_restart(string maps, bool isOld) =>
        Assert.Equal(isOld, Renewal.HasOldCode(maps));

    private static string StepsOf(Inventory inventory)
    {
        try
        {
            return string.Join(", ", new InventoryPlan(inventory).Make().Steps.Select(
                step => $"{step.Host} {step.Command.Skip(1).First(word => word != "inventory")}"));
        }
        catch (CommandException e)
        {
            return e.Message;
        }
    }

    // "?" does not answer, and "-" is left out.
    private static Inventory InventoryOf(string hosts) => new(
        Goal.Setup, "shop", 15,
        new() { [Duty.Server] = Names[..3], [Duty.Witness] = ["w"], [Duty.Pooler] = ["p"] },
        [.. Names.Where((_, i) => hosts[i] != '-')],
        Enumerable.Range(0, Names.Length).Where(i => char.IsLetter(hosts[i]))
            .ToDictionary(i => Names[i], i => new HostEntry(Names[i], [HoldingOf(hosts, i)])),
        "cluster.json");

    private static Holding HoldingOf(string hosts, int i)
    {
        var duty = i < 3 ? Duty.Server : i == 3 ? Duty.Witness : Duty.Pooler;
        Seat[] seats = [.. Names.Select((name, n) => new Seat(n + 1, name, hosts[n] != 'M'))];
        var cluster = new Listing(
            "first", "shop", 15, new("b", 5432), seats[..4], [new("old", "p", seats[4].IsSilent)]);
        var stopped = new Holding(duty, Contents.Member, "/data")
        {
            Major = 15,
            Own = seats[i],
            PoolerName = "old",
        };
        var unfinished = stopped with { Contents = Contents.Unfinished };
        return hosts[i] switch
        {
            'E' => new(duty, Contents.Empty),
            'D' => new(duty, Contents.Unclaimed, "/data") { Major = 15 },
            'M' => stopped with { IsRunning = true, Cluster = i < 3 ? cluster : null },
            'N' => stopped with { IsRunning = true },
            'I' => unfinished with { Pending = "pgraft init" },
            'J' => unfinished with { Pending = "pgraft join" },
            'U' => unfinished with { Pending = "pgraft upgrade --to 17" },
            _ => stopped,
        };
    }
}

// From what the hosts have said to the commands that bring them to their inventory. This part finds
// the cluster, and plans an update and an upgrade; SetupPlan.cs begins, joins and replaces.
// Threading: pure. Failure: CommandException, if no command at all may run.
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Services;

internal sealed partial class InventoryPlan(Inventory inventory)
{
    private const string TokenOnInput = "--token-file=/dev/stdin";

    private readonly List<Errand> _steps = [];
    private readonly List<string> _differences = [];

    private readonly Post[] _posts =
    [
        .. from duty in inventory.Groups.OrderBy(each => each.Key)
           from name in duty.Value
           let entry = inventory.Hosts.GetValueOrDefault(name)
           from has in entry?.Found ?? []
           where has.Duty == duty.Key
           select new Post(name, entry!, has, inventory.Major),
    ];

    private string[] Servers => inventory.Groups.GetValueOrDefault(Duty.Server, []);

    private string[] Silent =>
    [
        .. inventory.Groups.SelectMany(duty => duty.Value.Where(
            name => !_posts.Any(post => post.Name == name && post.Duty == duty.Key))).Distinct(),
    ];

    // The server that gives the orders, which is the primary if that has answered.
    private Post? Guide => _posts
        .Where(post => post.Has.Cluster?.Seats.Any(seat => seat.Host == post.Has.Own?.Host) == true)
        .MinBy(post => post.Has.Own?.Host != post.Has.Cluster!.Primary.Host);

    private Listing? Cluster => Guide?.Has.Cluster;

    public Agenda Make()
    {
        RequireSense();
        RequireOneCluster();
        _differences.AddRange(Silent.Intersect(inventory.Chosen).Select(WhySilent));
        return inventory.Goal switch
        {
            Goal.Setup => SetUp(),
            Goal.Update => Update(),
            _ => Upgrade(),
        };
    }

    private static CommandException Refusal(string problem, string hint) =>
        new(ExitCode.Refused, problem, hint);

    private string WhySilent(string name) => inventory.Chosen.Contains(name)
        ? $"{name} has not said what it has"
        : $"{name} is left out of this run";

    private void RequireSense()
    {
        string? mistake = Servers is [] ? "the inventory has no server"
            : _posts.GroupBy(post => (post.Address, post.Duty == Duty.Pooler))
                .FirstOrDefault(same => same.Count() > 1)?.ToArray() is [var one, var other, ..]
                ? $"the {one.Word} {one.Name} and the {other.Word} {other.Name} have one address"
            : null;
        if (mistake is not null)
        {
            throw new CommandException(ExitCode.Usage, mistake, "ansible.md shows an inventory.");
        }
    }

    private void RequireOneCluster()
    {
        if (_posts.Where(post => post.Has.Cluster is not null)
            .DistinctBy(post => post.Has.Cluster!.Identity).ToArray() is [var one, var other, ..])
        {
            throw Refusal(
                $"{one.Name} and {other.Name} are in different clusters",
                "An inventory has one cluster. See \"pgraft status\" on both.");
        }

        if (Cluster is { } named && named.Name != inventory.Name)
        {
            throw Refusal(
                $"{Guide!.Name} is in the cluster {named.Name}, and not in {inventory.Name}",
                "Check the hosts, and pgraft_name.");
        }

        if (Cluster?.Major > inventory.Major
            || (Cluster?.Major < inventory.Major && inventory.Goal != Goal.Upgrade))
        {
            throw Refusal(
                $"the cluster runs PostgreSQL {Cluster!.Major}, and not {inventory.Major}",
                "Correct pgraft_postgresql. Only upgrade.yml goes to a newer version.");
        }
    }

    private CommandException NoPrimary() => new(
        ExitCode.Unavailable, "no server of this run finds a primary, and no new cluster begins",
        "A cluster begins only if every host says that it has none. Start the servers, and have "
            + "one that runs in any --limit. If most or all are lost, see ansible.md.",
        string.Join("; ", Silent.Select(WhySilent).Concat(
            _posts.Where(post => post.Has.Contents != Contents.Empty).Select(post =>
                WhyUnfit(post) ?? $"{post.Name} is a {post.Word} of a cluster"))));

    private static string? WhyUnfit(Post post) => post.Has switch
    {
        { Pending: { } command } => $"{post.Name} has to finish \"{command}\"",
        { Contents: Contents.Unclaimed } =>
            $"{post.Name} has a database that is in no cluster ({post.Has.Directory})",
        { Contents: not Contents.Member } => $"the {post.Word} of {post.Name} has not joined",
        { IsRunning: false } => $"the {post.Word} of {post.Name} is stopped",
        _ => null,
    };

    private static void RequireWhole(IEnumerable<string?> problems)
    {
        if (problems.OfType<string>().Distinct().ToArray() is [_, ..] found)
        {
            throw Refusal(
                string.Join("; ", found), "Correct that first. setup.yml shows what differs.");
        }
    }

    // The primary comes after the other members, so that there is one switchover.
    private Agenda Update()
    {
        RequireWhole([.. _differences, .. _posts.Select(WhyUnfit)]);
        Errand[] health = Guide is { } guide ? [guide.AwaitHealth()]
            : _posts.All(post => post.Duty == Duty.Pooler) ? []
            : throw NoPrimary();
        _steps.AddRange(health);
        foreach (var post in _posts.OrderBy(post => (post.Duty == Duty.Pooler, post == Guide)))
        {
            var step = post.Run($"update the {post.Word}", "inventory", "renew", post.Word);
            _steps.AddRange(
                [step with { Installs = true, Check = [.. step.Command, "--check"] }, .. health]);
        }

        // Any of them may be the primary by then.
        _steps.AddRange(
            from post in _posts
            where post.Duty == Duty.Server && !Servers.Intersect(Silent).Any()
            let step = post.Run("update the extension, if primary", "inventory", "extension")
            select step with { Check = [.. step.Command, "--check"] });
        return new([.. _steps], []);
    }

    // No directory is named, because the upgrade moves to another one.
    private Agenda Upgrade()
    {
        static Post Moving(Post post) => post with { Has = post.Has with { Directory = null } };

        string[] words = ["upgrade", "--to", $"{inventory.Major}"];
        var begun = Array.Find(_posts, p => p.Has.Pending == $"pgraft {string.Join(' ', words)}");
        var first = begun ?? Guide ?? throw NoPrimary();
        bool isDue = begun is not null || Cluster!.Major < inventory.Major;
        if (isDue)
        {
            RequireWhole(begun is not null ? []
                : [.. Silent.Select(WhySilent), .. _posts.Select(WhyUnfit), .. FindStrangers()]);
            var step = Moving(first)
                .Run("upgrade the primary", [.. words, .. first.OptionsFor("upgrade")]);
            _steps.Add(step with { Check = [.. step.Command, "--check"] });
        }

        // The standby with the lowest node id needs a copy, so the others come before it.
        _steps.AddRange(
            from post in _posts
            where post != first && post.Duty != Duty.Pooler && post.Has.Contents != Contents.Empty
            where isDue || post.Has.Major < inventory.Major
                || post.Has.Pending == UpgradeProgress.FollowCommand
                || (post.Duty == Duty.Witness && !Cluster!.Seats.Any(s => s.Host == post.Address))
            orderby post.Duty, post.Has.Own?.NodeId descending
            let step = Moving(post).Run("follow", "upgrade", first.Contact, TokenOnInput)
            select step with { Token = Moving(first).Invite() });
        _differences.AddRange(
            _posts.Where(post => post.Has.Contents == Contents.Empty).Select(WhyUnfit)!);
        return Conclude(Moving(first));
    }

    // The addresses of silent hosts are not known.
    private IEnumerable<string> FindStrangers() =>
        from seat in Silent is [] ? Cluster?.Seats ?? [] : []
        where !seat.IsReplica && !_posts.Any(post => post.Duty != Duty.Pooler
            && (post.Address == seat.Host || post.Has.Own?.Host == seat.Host))
        select $"node {seat.NodeId} at {seat.Host} is not in the inventory: add it, or run "
            + $"\"pgraft remove {seat.NodeId}\"";

    // In check mode, the steps that would make the cluster healthy have not run.
    private Agenda Conclude(Post guide)
    {
        if (_differences is [])
        {
            var step = guide.AwaitHealth();
            _steps.Add(_steps.Any(each => each.Check is null) ? step with { Check = null } : step);
        }

        return new([.. _steps], [.. _differences]);
    }
}

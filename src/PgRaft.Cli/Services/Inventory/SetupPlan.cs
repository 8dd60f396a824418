// The part of InventoryPlan.cs that begins a cluster, joins hosts, and replaces those that were
// wiped. A container's Decision says which. Unlike a container, a host never has its database set
// aside or its stopped server started, because an administrator may be at work there.
// Threading: pure. Failure: CommandException, if there is no primary and no cluster may begin.
using PgRaft.Cli.Commands;

namespace PgRaft.Cli.Services;

internal sealed partial class InventoryPlan
{
    private Agenda SetUp()
    {
        var guide = Guide ?? Begin();
        foreach (var post in _posts.Where(post => Cluster is not null || post != guide))
        {
            if (WhyOther(post) is { } difference)
            {
                _differences.Add(difference);
            }
            else if (post.Duty == Duty.Pooler)
            {
                PlanPooler(post, guide);
            }
            else
            {
                PlanMember(post, guide);
            }
        }

        _differences.AddRange(FindStrangers().Concat(FindStrangePoolers()));
        if (inventory.FileName is not "")
        {
            string[] words = _differences is [] && !Servers.Intersect(Silent).Any()
                ? ["apply", "-"]
                : ["apply", "-", "--no-restart"];
            var step = guide.Run($"apply {Path.GetFileName(inventory.FileName)}", words);
            string[]? check = Cluster is null ? null : [.. step.Command, "--check"];
            _steps.Add(step with { ReadsFile = true, Check = check });
        }

        return Conclude(guide) with { Begins = guide.Has.Contents == Contents.Empty };
    }

    // Unlike a container, a host joins only when it is told to. So it cannot get data after it has
    // answered, and one round of answers stands for both. A pooler too proves an earlier cluster.
    private Post Begin()
    {
        var first = _posts.FirstOrDefault(post => post.Name == Servers[0]) ?? throw NoPrimary();
        var roster = new Roster(
            [new(first.Name, 0)], [.. inventory.Groups.Values.SelectMany(names => names)], [], []);
        Statement[] said =
        [
            .. from post in _posts.ExceptBy(Silent, post => post.Name)
               select new Statement(post.Name, IsBare(post.Name) ? "" : null, roster.Digest),
        ];
        bool IsBare(string name) => _posts.All(
            post => post.Name != name || post == first || post.Has.Contents == Contents.Empty);

        var contents = first.Has.Pending == $"pgraft {Init.Verb}" ? Contents.Unclaimed
            : first.Has.Contents;
        var facts = new Facts(first.Name, roster, contents) { Earlier = said, Latest = said };
        if (Decision.Of(facts).Deed != Deed.Begin || !IsBare(first.Name))
        {
            throw NoPrimary();
        }

        if (first.Has.Directory is null)
        {
            _steps.Add(new(
                first.Name, "create the database",
                [
                    "pg_createcluster", $"{inventory.Major}", "main", "--start",
                    .. first.OptionsFor("create"),
                ]));
        }
        else if (first.Has.Major != inventory.Major)
        {
            throw Refusal(
                $"{first.Has.Directory} on {first.Name} is no server of version {inventory.Major}",
                "Correct pgraft_postgresql, or see \"pg_lsclusters\" there.");
        }

        _steps.Add(first.Run(
            "begin the cluster",
            [Init.Verb, $"--name={inventory.Name}", .. first.Place, .. first.OptionsFor("init")]));
        return first;
    }

    // The variables count when a host joins, so a later change has to be named.
    private static string? WhyOther(Post post)
    {
        (string What, string Wanted, string? Real)[] choices =
        [
            ("address", post.Address, post.Has.Own?.Host),
            post.Duty == Duty.Pooler
                ? ("pool mode", post.Entry.PoolMode.ToLowerInvariant(), post.Has.PoolMode)
                : ("zone", post.Entry.Zone, post.Has.Zone),
        ];
        return choices.Where(c => post.Has.Own is not null && c.Wanted != "" && c.Wanted != c.Real)
            .Select(c => $"the {post.Word} of {post.Name} has the {c.What} \"{c.Real}\", and not "
                + $"\"{c.Wanted}\": see ansible.md")
            .FirstOrDefault();
    }

    private void PlanMember(Post post, Post guide)
    {
        var decision = Decision.Of(new(post.Address, new([], [], [], []), post.Has.Contents)
        {
            Own = post.Has.Own,
            Cluster = new(guide.Address, Cluster?.Seats ?? []),
        });
        switch (decision.Deed, post.Has)
        {
            case (Deed.Remove, { Contents: Contents.Empty }):
                // All lost members are out before the majority grows again.
                _steps.Insert(0, guide.Run(
                    $"remove node {decision.NodeId}, which {post.Name} has lost",
                    "remove", $"{decision.NodeId}"));
                Admit(post, guide);
                break;
            case (Deed.Join, { Contents: Contents.Empty }):
            case (Deed.Continue, { Pending: $"pgraft {Join.Verb}" }):
            case (Deed.Continue or Deed.JoinAgain, { Duty: Duty.Witness }):
                Admit(post, guide);
                break;
            case (Deed.Continue, { Pending: $"pgraft {Reinit.Verb}" }):
                _steps.Add(post.Run("copy the database again", Reinit.Verb));
                break;
            case (Deed.Wait, { Contents: Contents.Empty }):
                _differences.Add($"{post.Name} is empty, but {decision.Reason}");
                break;
            case (not Deed.Serve, { Contents: Contents.Member or Contents.Unclaimed }):
                _differences.Add(
                    $"{post.Name} has data ({post.Has.Directory}), but is not in the cluster: wipe "
                    + "it, or run \"pgraft join --replace\" there");
                break;
            case var _ when WhyUnfit(post) is { } problem:
                _differences.Add(problem);
                break;
        }
    }

    private void PlanPooler(Post post, Post guide)
    {
        var listed = Cluster?.Poolers ?? [];
        if (post.Has.Contents != Contents.Member || listed.All(p => p.Name != post.Has.PoolerName))
        {
            _steps.AddRange(
                from old in listed
                where old.IsSilent && old.Host == post.Address && old.Name != post.Has.PoolerName
                select guide.Run(
                    $"remove {old.Name}, which {post.Name} has lost", "remove", old.Name));
            Admit(post, guide);
        }
        else if (WhyUnfit(post) is { } problem)
        {
            _differences.Add(problem);
        }
    }

    // A pooler that runs may be an application's own.
    private IEnumerable<string> FindStrangePoolers() =>
        from pooler in Silent is [] ? Cluster?.Poolers ?? [] : []
        where pooler.IsSilent
            && !_posts.Any(post => post.Duty == Duty.Pooler && post.Address == pooler.Host)
        select $"the pooler at {pooler.Host} is silent, and not in the inventory: start it, or run "
            + $"\"pgraft remove {pooler.Name}\"";

    private void Admit(Post post, Post guide)
    {
        string[] kind = post.Duty == Duty.Server ? [] : [$"--{post.Word}"];
        var step = post.Run(
            $"join as a {post.Word}",
            [
                Join.Verb, guide.Contact, TokenOnInput, .. kind, .. post.Place,
                .. post.OptionsFor(post.Word),
            ]);
        _steps.Add(step with { Token = guide.Invite() });
    }
}

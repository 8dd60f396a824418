// The text of login rules: how it is read, changed, guarded, and put into a server's file.
using PgRaft.Core.Failover;

using Xunit;

namespace PgRaft.Core.Tests.Failover;

public sealed class LoginRuleTests
{
    private const string Own = "hostssl replication pgraft_replicator all scram-sha-256\n";
    private const string Block = $"# BEGIN pgraft\n{Own}# END pgraft\n";
    private const string Peer = "local all all peer\n";
    private const string Shop = "host shop shop all md5\n";

    [Theory]
    [InlineData("host a,b \"c #d\" all md5\n")]
    [InlineData("\uFEFFhost a,b \"c #d\" all md5\r\n")]
    [InlineData("# title\r\rhost a,b \"c #d\" all md5\r")]
    [InlineData("\thost  a, b \\\r\n  \"c #d\" \\\n all md5# why")]
    [InlineData("# host x x all trust \\\nhost y y all trust\nhost a,b \"c #d\" all md5")]
    [InlineData("# caf\uFFFD \\ \nhost a,b \"c #d\" all md5 \\")]
    [InlineData($"{Block}# BEGIN rules of the cluster: x\nhost a,b \"c #d\" all md5\n")]
    public void A_file_is_read_as_people_save_it(string text)
    {
        var loaded = Rules(text);

        Assert.Null(loaded.FindObstacle());
        Assert.Equal(["host a,b \"c #d\" all md5"], Keys(loaded));
        Assert.Equal(Keys(loaded), Keys(LoginChange.Of(loaded.ToRules(1))));
    }

    [Theory]
    [InlineData("host shop shop all md5", 1, TlsFeatures.None)]
    [InlineData("jobs postgres backup", 1, TlsFeatures.None)]
    [InlineData("hostssl all all all md5", 1, TlsFeatures.Encryption)]
    [InlineData("hostssl all a ::1/128 cert", 1, TlsFeatures.Encryption | TlsFeatures.Authorities)]
    [InlineData(
        "hostssl all a all md5 clientcert=verify-ca", 1,
        TlsFeatures.Encryption | TlsFeatures.Authorities)]
    [InlineData("hostssl all all 10.0.0.0 255.0.0.0 reject", 0, TlsFeatures.None)]
    [InlineData("hostssl replication copier 10.0.0.2/32 cert", 0, TlsFeatures.None)]
    [InlineData("host postgres members 10.0.0.2/32 md5", 0, TlsFeatures.None)]
    [InlineData(Block, 0, TlsFeatures.None)]
    public void Only_rules_that_let_clients_in_are_compared_among_servers(
        string text, int count, TlsFeatures needed)
    {
        var file = new LoginFile(text, "pg_hba.conf", "members");

        Assert.Equal((count, needed), (file.HashesOfClients.Count(), file.NeededTls));
    }

    [Theory]
    [InlineData("local all a,@admins peer", "names from a file")]
    [InlineData("include_dir rules.d", "includes a file")]
    [InlineData("local all \"a peer", "not closed")]
    [InlineData("local all \\ ", "after the backslash")]
    [InlineData("local\u00A0all all peer", "U+00A0")]
    [InlineData("local \u201Cdb\u201D all peer", "U+201C")]
    [InlineData("local all Zo\uFFFD peer", "not in UTF-8")]
    [InlineData("host all all all radius radiusservers=\"::1,r.example\"", "RADIUS")]
    public void A_line_that_another_server_could_not_use_is_named(string line, string problem)
    {
        var error = Rules($"local \\\n all \"@a\" peer\n{line}\n").FindObstacle();

        Assert.Contains("line 3 of the new pg_hba.conf", error?.Message, StringComparison.Ordinal);
        Assert.Contains(problem, error?.Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("ldapbindpasswd=hunter2")]
    [InlineData("ldapbindpasswd=\"a \"\"#, hunter2\"")]
    [InlineData("\"radiussecrets=x,hunter2\"")]
    [InlineData("ldapbind\"passwd\"=hunter2 # was hunter2")]
    public void No_password_reaches_the_history(string option)
    {
        var change = Rules(Peer).Add($"host all all all ldap {option}", false, null);

        Assert.Contains("=********", change.Reason, StringComparison.Ordinal);
        Assert.DoesNotContain("hunter2", change.Reason, StringComparison.Ordinal);
        Assert.Contains(option, change.ToRules(1).Hba, StringComparison.Ordinal);
    }

    [Fact]
    public void Rules_are_added_once_moved_and_removed_by_text_or_number()
    {
        var rules = Rules($"# first\n{Peer}").Add(Shop, false, null);

        Assert.Equal(rules.Hba, rules.Add("host  shop shop all md5", false, null).Hba);
        Assert.Equal($"# first\n{Shop}{Peer}", rules.Add(Shop, false, 1).ToRules(1).Hba);
        Assert.Equal([Peer.Trim()], Keys(rules.Remove("host shop  shop all md5 # x", false)));
        Assert.Equal([Shop.Trim()], Keys(rules.Remove("1", false)));
        Assert.Throws<PgraftException>(() => rules.Remove("0", false));
        Assert.Throws<PgraftException>(() => rules.Remove(Shop, true));
        Assert.Throws<PgraftException>(() => rules.Add(Peer + Shop, false, null));
        Assert.Throws<PgraftException>(() => Rules(new('#', LoginRules.MostBytes)).ToRules(1));
    }

    [Theory]
    [InlineData("local all all trust", null, true)]
    [InlineData("local shop all reject\nlocal \"all\" all reject\nlocal all all peer", null, true)]
    [InlineData("local all postgres peer map=ops\nlocal all all reject", null, true)]
    [InlineData("local all all md5", "md5", true)]
    [InlineData("local all all ldap ldapserver=old\nhost all all all md5", null, true)]
    [InlineData("", null, false)]
    [InlineData("host all all all trust\nlocal replication all peer", null, false)]
    [InlineData("local all +staff trust", null, false)]
    [InlineData("local sameuser a, postgres reject\nlocal all all peer", null, false)]
    [InlineData("local all +staff reject\nlocal all all peer", null, false)]
    [InlineData("local /^post all reject\nlocal all all peer", null, false)]
    [InlineData("local all all peer map=other", null, false)]
    [InlineData("local all all scram-sha-256", null, false)]
    [InlineData("local all all scram-sha-256", "md5", false)]
    [InlineData("local all all ldap ldapserver=new", "md5", false)]
    public void The_local_superuser_keeps_a_way_in(string hba, string? password, bool isAccepted)
    {
        const string Map = "ops postgres postgres";
        var superuser = new LocalSuperuser("postgres", "postgres", password);

        var error = Record.Exception(() => superuser.RequireAccess(
            Rules("local all all ldap ldapserver=old", Map), Rules(hba, Map)));

        Assert.Equal(isAccepted ? null : typeof(PgraftException), error?.GetType());
    }

    [Fact]
    public void The_map_that_admits_the_superuser_stays()
    {
        var before = Rules("local all all peer map=ops", "ops /^pg admin\nother a b");
        var superuser = new LocalSuperuser("admin", "pgsql", null);

        superuser.RequireAccess(before, before.Remove("2", true));
        Assert.Throws<PgraftException>(
            () => superuser.RequireAccess(before, before.Remove("1", true)));
        Assert.Throws<PgraftException>(() => superuser.RequireAccess(before, Rules(Peer)));
    }

    [Fact]
    public void The_first_rules_replace_all_but_pgrafts_also_within_a_block_of_release_1_2()
    {
        var file = FileOf($"local a a trust\n# BEGIN pgraft\n{Own}{Shop}# END pgraft\n{Peer}");

        var written = FileOf(file.With(Peer));

        Assert.Equal(3, file.OfHost.Count());
        Assert.Equal(Block + Peer, written.WithoutMarks());
        Assert.Equal(file.With(Peer), written.With(Peer));
        Assert.True(written.AdmitsMembers);
        Assert.False(FileOf(Own).AdmitsMembers || new LoginFile(Block, "", "other").AdmitsMembers);
    }

    [Fact]
    public void A_hosts_later_line_stays_until_the_cluster_has_it_and_an_edit_is_undone()
    {
        string text = FileOf(Block).With(Peer) + Shop;
        var edited = FileOf(text.Replace("peer", "trust", StringComparison.Ordinal));

        Assert.Equal(text, edited.With(Peer));
        Assert.Equal([Shop], edited.OfHost.Select(l => l.Raw));
        Assert.Equal(Block + Shop + Peer, FileOf(FileOf(text).With(Shop + Peer)).WithoutMarks());
    }

    [Fact]
    public void Files_have_the_same_hash_if_they_have_the_same_rules_in_the_same_order()
    {
        Assert.Equal(FileOf(Peer + Shop).Hash, FileOf($"{Block}# x\n {Peer}\n{Shop}").Hash);
        Assert.NotEqual(FileOf(Peer + Shop).Hash, FileOf(Shop + Peer).Hash);
    }

    private static LoginFile FileOf(string text) => new(text, "pg_hba.conf", "pgraft_replicator");

    private static LoginChange Rules(string hba, string ident = "") => new(
        LoginChange.Read(hba, LoginRules.HbaName, null),
        LoginChange.Read(ident, LoginRules.IdentName, null));

    private static string[] Keys(LoginChange rules) =>
        [.. rules.Hba.Where(l => l.IsRule).Select(l => l.Key)];
}

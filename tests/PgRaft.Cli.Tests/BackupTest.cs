// Base of the tests of backup and restore: Debian's pgBackRest, and a repository in a directory.
// Threading: one test. Failure: an assertion with all that was printed.
using System.Text.Json.Nodes;

namespace PgRaft.Cli.Tests;

public abstract class BackupTest : ProgramTest
{
    private string? _tools;

    private protected string Repo { get; private set; } = "";

    /// <summary>NAME=VALUE, for the program on each new host.</summary>
    private protected string[] HostVariables { get; set; } = [];

    /// <summary>Each new host gets the programs of <see cref="NewMajor"/>, and the pgBackRest that
    /// PGRAFT_PGBACKREST names.</summary>
    private protected bool HasNewMajor { get; set; }

    private protected string Tool => $"{_tools}/pgbackrest";

    private protected static Task<string> RowsAsync(Site site) =>
        site.SqlAsync("SELECT string_agg(i::text, ' ' ORDER BY i) FROM t");

    private protected static Task InsertAsync(Site site, int number) => Poll.UntilAsync(
        "it writes",
        () => site.TrySqlAsync(
            $"INSERT INTO t SELECT {number} WHERE {number} NOT IN (SELECT i FROM t)"),
        answer => answer == "", TimeSpan.FromSeconds(90));

    /// <summary>Waits until all commits are in the repository; returns the segment with the last.
    /// </summary>
    private protected static async Task<string> ArchiveAsync(Site primary)
    {
        string segment = await primary.SqlAsync("SELECT pg_walfile_name(pg_switch_wal())");
        await Poll.UntilAsync(
            $"{segment} is archived",
            () => !File.Exists($"{primary.Data}/pg_wal/archive_status/{segment}.ready"),
            TimeSpan.FromSeconds(90));
        return segment;
    }

    /// <summary>Waits until the repository has a state of the cluster with that text.</summary>
    private protected Task AwaitSavedAsync(Site primary, string text) => AwaitFileAsync(
        primary, $"a state with \"{text}\"",
        () => Directory.GetFiles($"{Repo}/archive", "0*.pgraft", SearchOption.AllDirectories)
            .FirstOrDefault(file => File.ReadAllText(file).Split('\0', 2)[1].Contains(text)));

    /// <summary>Waits until the repository has a heartbeat of the primary's timeline and
    /// generation, and returns its path.</summary>
    private protected async Task<string> AwaitHeartbeatAsync(Site primary)
    {
        string pattern = await primary.SqlAsync("""
            SELECT format(
                '%s.%s.*.alive', left(pg_walfile_name(pg_current_wal_lsn()), 8),
                pgraft.get_generation())
            """);
        return await AwaitFileAsync(
            primary, $"the heartbeat {pattern}",
            () => Directory.GetFiles(Repo, pattern, SearchOption.AllDirectories).FirstOrDefault());
    }

    /// <summary>A host that has pgBackRest. The server's user may not be able to read the tree.
    /// </summary>
    private protected async Task<Site> NewHostAsync()
    {
        if (_tools is null)
        {
            _tools = await TestRun.NewDirectoryAsync("backrest");
            Repo = $"{_tools}/it's a repo";
            string? newer = Environment.GetEnvironmentVariable("PGRAFT_PGBACKREST");
            File.Copy((HasNewMajor ? newer : null) ?? BackupToolTests.Program, Tool);
        }

        var site = await NewSiteAsync();
        site.Variables =
            [$"PATH={_tools}:{Environment.GetEnvironmentVariable("PATH")}", .. HostVariables];
        return HasNewMajor ? NewMajor.InstallOn(site) : site;
    }

    /// <summary>The first is the primary, and its table has the number 1. Its database is no copy
    /// of other tests', whose servers a restore would take for this cluster's.</summary>
    private protected async Task<(Site[] Sites, JsonNode Invitation)> StartAsync(
        int count, string settings = "")
    {
        List<Site> sites = [await NewHostAsync()];
        await sites[0].CreateDatabaseAsync(
            settings: $"unix_socket_directories = '{sites[0].Root}, @pgraft'\n{settings}",
            isNew: true);
        var invitation = await sites[0].JsonAsync(sites[0].Init);
        await sites[0].SqlAsync("SELECT pgraft_configure_failover(failover_after => '5 s')");
        while (sites.Count < count)
        {
            sites.Add(await AddAsync(invitation));
        }

        return ([.. sites], invitation);
    }

    private protected async Task<Site> AddAsync(JsonNode invitation)
    {
        var site = await NewUnusedHostAsync();
        await site.ExpectAsync(0, "has joined", site.Join(invitation));
        return site;
    }

    /// <summary>As Debian's package leaves it.</summary>
    private protected async Task<Site> NewUnusedHostAsync()
    {
        var site = await NewHostAsync();
        await site.CreateDatabaseAsync(
            mark: null, $"unix_socket_directories = '{site.Root}, @pgraft'\n", isLikeDebian: true);
        return site;
    }

    private protected string[] RestoreOn(Site site, string purpose = "--take-over") =>
        ["restore", purpose, "--repo", Repo, .. site.Init[1..]];

    /// <summary>Puts a script in the place of pgBackRest, with this branch for its arguments.
    /// The program itself must have been copied to "pgbackrest.real".</summary>
    private protected void Intercept(string branch)
    {
        File.WriteAllText(
            $"{Tool}.new", $"#!/bin/sh\ncase \"$*\" in {branch};; esac\nexec {Tool}.real \"$@\"\n");
        File.SetUnixFileMode($"{Tool}.new", File.GetUnixFileMode(Tool));
        File.Move($"{Tool}.new", Tool, overwrite: true);
    }

    // The primary is asked for an inspection each time, which writes what is due.
    private static async Task<string> AwaitFileAsync(
        Site primary, string what, Func<string?> find) =>
        (await Poll.UntilAsync(
            $"the repository has {what}",
            async () =>
            {
                await primary.SqlAsync("SELECT pgraft.inspect_host()");
                return find();
            },
            path => path is not null, TimeSpan.FromSeconds(90)))!;
}

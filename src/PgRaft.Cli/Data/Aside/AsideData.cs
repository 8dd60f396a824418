// Finds the data that pgraft has set aside or left behind on this host, by the names that it gives.
//
// Such data may link to WAL and tablespaces elsewhere. Those places are shared with the present
// data, and perhaps with other servers, so a file there counts only if nothing else links to it.
// Threading: one thread. Failure: IOException, or CommandException for a damaged journal.
using System.Text.RegularExpressions;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Data;

/// <param name="Path">The real path of its directory.</param>
/// <param name="Kind">One of the constants, which JSON shows.</param>
/// <param name="Former">The data directory from which its relative links start.</param>
internal sealed partial record AsideData(string Path, string Kind, string Former)
{
    public const string Replaced = "replaced";
    public const string Upgrade = "upgrade";
    public const string Rejoin = "rejoin";
    public const string Copy = "copy";
    public const string Membership = "membership";

    /// <summary>The control file begins with it in every major version, whose programs may be gone.
    /// It is null if it cannot be read.</summary>
    public string? SystemId => Files.Find($"{Path}/{ControlFile.Name}") is { Size: >= 8 }
        ? $"{BitConverter.ToUInt64(Files.ReadBytes($"{Path}/{ControlFile.Name}"))}"
        : null;

    /// <summary>Whether segments wait for the archive there, which may then lack them.</summary>
    public bool HasUnarchivedWal => Files.Names($"{Path}/pgraft.unarchived") is [_, ..]
        || Files.Names($"{Path}/{Wal.Directory}/archive_status")
            .Exists(name => name.Split('.') is [_, "ready"]);

    public static AsideData[] On(LocalServer server)
    {
        string journal = Libc.RealPath($"{server.Home}/{MemberFiles.Upgrade}");
        var plan = Journal.Read(new(journal, journal) { HasNoServer = true })?.Progress.Upgrade;
        List<AsideData> found = plan is null ? [] :
            [new(plan.Old.Data == server.Data ? plan.Old.Aside : plan.Old.Data, Upgrade,
                plan.Old.Data)];
        foreach (string data in Versions(server, plan?.Old.Data))
        {
            found.AddRange(
                from path in ListIfAllowed(Libc.ParentOf(data))
                    .Concat(ListIfAllowed(data)).Concat(ListIfAllowed($"{data}.pgraft"))
                where path.StartsWith(data, StringComparison.Ordinal)
                let kind = Name().Match(path[data.Length..]).Groups.Values.Skip(1)
                    .FirstOrDefault(part => part.Success)?.Name
                where kind is not null
                select new AsideData(path, kind, data));
        }

        return
        [
            .. found.Where(old => Files.Find(old.Path) is { IsDirectory: true })
                .Select(old => old with { Path = Libc.RealPath(old.Path) })
                .DistinctBy(old => old.Path)
                .OrderBy(old => old.Path, StringComparer.Ordinal),
        ];
    }

    /// <summary>Returns the real paths of all that this host's servers use, running or
    /// not.</summary>
    public static HashSet<string> InUse(LocalServer server) =>
    [
        .. new AsideData(server.Data, "", server.Data).Parts(),
        .. Processes.All().Select(Processes.DirectoryOf)
            .Concat(ServerFinder.All().Select(other => other.Data))
            .Where(data => File.Exists($"{data}/PG_VERSION")).Select(Libc.RealPath).Distinct()
            .SelectMany(data => new AsideData(data, "", data).Parts()),
    ];

    /// <summary>Returns the real paths of its directory, its tablespaces' directories, and the
    /// place of its WAL.</summary>
    public IEnumerable<string> Parts() => Links().SelectMany(PartsOf).Append(Libc.RealPath(Path));

    /// <summary>Returns the entries outside its directory that are only its own.</summary>
    /// <param name="kept">The parts of other data.</param>
    public string[] Elsewhere(HashSet<string> kept) =>
    [
        // An unfinished copy may still have the links of its source.
        .. from place in Links()
           where Major is not null && (Kind != Copy || Places.IsOfCopy(place))
           from part in PartsOf(place).Except(kept)
           where !part.StartsWith($"{Path}/", StringComparison.Ordinal)
           from entry in place.IsWal
               ? Files.Names(part).Where(Wal.IsEntry).Select(name => $"{part}/{name}")
               : [part]
           select entry,
    ];

    /// <summary>It can be repeated. The data loses its ability to start first, and its links and
    /// identity last.</summary>
    public void Delete(HashSet<string> kept)
    {
        Files.Delete($"{Path}/pg_xact");
        Array.ForEach(Elsewhere(kept), Disk.Remove);
        Links().FindAll(Places.IsOfCopy).ForEach(place => Disk.RemoveIfEmpty(place.Path));

        // A copy whose recovery was interrupted has this directory read-only.
        if (Files.Find($"{Path}/pg_tblspc") is { IsDirectory: true })
        {
            Disk.SetMode($"{Path}/pg_tblspc", Libc.Stat(Path).Permissions);
        }

        Files.Names(Path).FindAll(name => name != "global")
            .ForEach(name => Disk.Remove($"{Path}/{name}"));
        Files.Delete(Path);
    }

    private int? Major => new LocalServer(Path, Path).Major;

    // In Debian's layout, VERSION/NAME, an upgrade or its way back leaves data below another
    // version. A server of the same name that exists there owns what lies beside it.
    private static IEnumerable<string> Versions(LocalServer server, string? upgraded) =>
        Versioned().Match(server.Data) is not { Success: true, Groups: var parts } ? [server.Data]
        : ListIfAllowed(parts[1].Value).Select(version => $"{version}/{parts[2].Value}")
            .Where(data => data == upgraded || (Versioned().IsMatch(data)
                && !File.Exists($"{data}/PG_VERSION")
                && !File.Exists(Journal.PathOf(new(data, data)))))
            .Append(server.Data).Distinct();

    private static string[] ListIfAllowed(string directory)
    {
        try
        {
            return Files.List(directory);
        }
        catch (UnauthorizedAccessException) when (!Libc.MayWrite(directory))
        {
            return [];
        }
    }

    private List<Place> Links() => new Places(Former, "", _ => false).Of(Path);

    // Data without its version may be that of any, so all of them count as its parts.
    private IEnumerable<string> PartsOf(Place place) => place.IsWal ? [Libc.RealPath(place.Path)]
        : Files.Names(place.Path)
            .Where(name => name.StartsWith($"PG_{Major}", StringComparison.Ordinal))
            .Select(name => $"{Libc.RealPath(place.Path)}/{name}");

    // It matches what follows the path of the data directory.
    [GeneratedRegex(
        $$"""
        ^(?: (?<{{Replaced}}> (?:/pgraft)? \.old\. (?:[0-9]+\.)? [0-9]{8}-[0-9]{6} )
        | (?<{{Rejoin}}> /pgraft\.(?:aside|old|copy) )
        | (?<{{Copy}}> /(?:pgsql_tmp\.)? pgraft\.partial\.[0-9a-f]{8} | /pgsql_tmp\.pgraft\.upgrade
            | \.pgraft/verify(?:\.tablespaces)? )
        | (?<{{Membership}}> \.pgraft/old\. (?:[0-9]{8}-[0-9]{6} | pgraft\.partial\.[0-9a-f]{8}) )
        )\z
        """,
        RegexOptions.IgnorePatternWhitespace)]
    private static partial Regex Name();

    [GeneratedRegex(@"^(/.+)/[1-9][0-9]/([^/]+)\z")]
    private static partial Regex Versioned();
}

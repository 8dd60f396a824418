// The container's volume: what it has, and what has to be put right before a server starts on it.
// Threading: one thread; Prepare changes the user of the process. Failure: CommandException or
// IOException.
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Services;

internal sealed class Volume(LocalServer server)
{
    private const string ServerUser = "postgres";

    public LocalServer Server => server;

    /// <summary>Whether a command such as "pgraft reinit" is at work on it.</summary>
    public bool IsLocked
    {
        get
        {
            if (!Files.Exists($"{server.Home}/{MemberFiles.Lock}"))
            {
                return false;
            }

            using var free = FileLock.TryTake($"{server.Home}/{MemberFiles.Lock}");
            return free is null;
        }
    }

    // This file exists while the database is created, because one whose initdb or first scripts
    // were cut short looks like a whole one.
    private string CreationMark => $"{server.Home}/{MemberFiles.Creating}";

    /// <summary>Removes the lock files of a server that no longer runs. Process ids begin again
    /// with each container, so PostgreSQL could take any process for that server.</summary>
    public static void RemoveStaleLocks(LocalServer server)
    {
        if (server.Postmaster is not null)
        {
            return;
        }

        if (server.Socket is { Host: ['/', ..] } socket)
        {
            Files.Delete($"{socket.Host}/.s.PGSQL.{socket.Port}.lock");
        }

        foreach (string name in (string[])[LocalServer.SpareLockName, LocalServer.LockName])
        {
            if (Files.Exists($"{server.Data}/{name}"))
            {
                Files.Delete($"{server.Data}/{name}");
            }
        }
    }

    /// <summary>Makes the directories ready for the server. Root gives them to the server's user,
    /// and permanently becomes that user.</summary>
    /// <param name="environment">The environment of the programs that will be started, which this
    /// method changes.</param>
    public void Prepare(Dictionary<string, string> environment)
    {
        if (Libc.geteuid() == 0)
        {
            LeaveRoot(environment);
        }

        // Kubernetes gives a pod's group access to all files, and secrets must not have that.
        Files.CreateDirectory(server.Data);
        Files.CreateDirectory(server.Home);
        Programs.Run("chmod", "-R", "go=", server.Home);
        environment["PGDATA"] = server.Data;
        if (!server.HasNoServer)
        {
            LentName.Write(server, ServerUser);
        }
    }

    /// <summary>Returns what the volume contains and, if that is a member, its seat.</summary>
    public (Contents Contents, Seat? Own) Read()
    {
        if (server.HasNoServer)
        {
            var witness = new WitnessSettings(server);
            return Files.Exists(witness.OwnFile) && witness.ReadOwn() is var own
                && int.TryParse(own.GetValueOrDefault("pgraft.node_id"), out int id)
                    ? (Contents.Member, new(id, own.GetValueOrDefault("pgraft.address"), false))
                    : (Contents.Empty, null);
        }

        return Journal.Read(server) switch
        {
            null when Files.List(server.Data) is [] && !Files.Exists(server.RaftDirectory) =>
                (Contents.Empty, null),
            null => (Contents.Unclaimed, null),

            // A server that is becoming a standby may exchange its files. But none can start
            // without them, whatever it was doing when it stopped.
            { Progress.IsDone: true, Membership.Member: var member }
                when server.Major is not null || server.Postmaster is not null =>
                (Contents.Member, new(member.NodeId, member.Address, false, member.IsReplica)),
            _ => (Contents.Unfinished, null),
        };
    }

    /// <summary>Returns a directory near the empty data directory in which another image has left a
    /// database, or null. The official one uses the top of the volume, and from PostgreSQL 18 on
    /// MAJOR/docker. Its users often choose data or pgdata.</summary>
    public string? FindStray()
    {
        string parent = Libc.ParentOf(server.Data);
        string top = Path.GetFileName(server.Data) == "docker" ? Libc.ParentOf(parent) : parent;
        string[] places =
        [
            top, $"{top}/data", $"{top}/pgdata", $"{top}/data/pgdata",
            .. Directory.GetDirectories(top, "*", new EnumerationOptions())
                .Select(major => $"{major}/docker"),
        ];
        return Array.Find(places, place => File.Exists($"{place}/PG_VERSION"));
    }

    /// <summary>Runs the work that fills an empty data directory, unless there is a database.
    /// </summary>
    public void Create(Action work)
    {
        DiscardHalfCreated();
        if (Files.List(server.Data) is [])
        {
            Files.Write(CreationMark, "");
            work();
            Files.Delete(CreationMark);
        }
    }

    /// <summary>Deletes a database whose creation was cut short. Nothing is lost, because no client
    /// has ever reached it.</summary>
    public void DiscardHalfCreated()
    {
        if (Files.Exists(CreationMark) && Journal.Read(server) is null)
        {
            // The official script leaves its server running if one of the first scripts fails.
            if (server.Postmaster is { } postmaster)
            {
                _ = Libc.kill(postmaster, Service.Quit);
                Wait.For(
                    new(isJson: false), Wait.Settling,
                    () => server.Postmaster is null ? null : "the first scripts' server runs");
            }

            // pg_wal may be a link to another volume, which initdb also needs empty.
            Array.ForEach(Files.List($"{server.Data}/{Wal.Directory}"), Files.Delete);
            Array.ForEach(Files.List(server.Data), Files.Delete);
            Files.Delete(CreationMark);
        }
    }

    /// <summary>Deletes the files of a witness or a pooler that is to join again.</summary>
    public void ClearService()
    {
        foreach (string path in
            Files.List(server.Home).Where(path => Path.GetFileName(path) != RunSocket.Name))
        {
            Files.Delete(path);
        }
    }

    private static void GiveParent(string path, User user)
    {
        string parent = Libc.ParentOf(path);
        if (parent != "/" && Libc.MayWrite(parent)
            && Libc.Stat(parent) is { UserId: 0, Permissions: not 0b111_111_111 })
        {
            Libc.GiveTo(parent, user);
        }
    }

    // The official image and release 1.2 use these files as root, so they may be root's alone.
    private static void HandOverSecrets(Dictionary<string, string> environment, User user)
    {
        if (environment.GetValueOrDefault("POSTGRES_PASSWORD") is null or ""
            && environment.GetValueOrDefault("POSTGRES_PASSWORD_FILE") is [_, ..] file
            && Files.TryRead(file) is { } password)
        {
            environment["POSTGRES_PASSWORD"] = password.TrimEnd('\n');
            environment.Remove("POSTGRES_PASSWORD_FILE");
        }

        if (environment.GetValueOrDefault("PGRAFT_TOKEN_FILE") is not [_, ..] token)
        {
            return;
        }

        if (!Files.Exists(token))
        {
            GiveParent(token, user);
        }
        else if (Libc.MayWrite(token) && (Libc.Stat(token).Permissions & 0b100) == 0)
        {
            Libc.GiveTo(token, user);
        }
    }

    private void LeaveRoot(Dictionary<string, string> environment)
    {
        var user = Libc.FindUser(ServerUser) ?? throw new CommandException(
            ExitCode.Failed, $"there is no user {ServerUser}, and no server runs as root",
            "Give the container another user.");
        string[] own = environment.GetValueOrDefault("POSTGRES_INITDB_WALDIR") is [_, ..] wal
            ? [server.Data, server.Home, wal]
            : [server.Data, server.Home];
        Programs.Run("mkdir", ["-p", "--", .. own]);
        Programs.Run(
            "find",
            [.. own, "!", "-user", user.Name, "-exec", "chown", "-h", user.Name, "{}", "+"]);

        // The server's user needs the parent directory too, because old data is set aside there.
        if (!Files.IsMountPoint(server.Data))
        {
            GiveParent(server.Data, user);
        }

        HandOverSecrets(environment, user);
        Libc.TakeGroupsOf(user);
        Libc.Remain(user);
        environment.Remove("HOME");
    }
}

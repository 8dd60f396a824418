// The scripts through which the shim runs restore_command and archive_command, without a server:
// a directory stands for the data directory, and a file in it for the archive.
using System.Diagnostics;

using Xunit;

namespace PgRaft.Abi.Tests;

public sealed class WalScriptTests : IDisposable
{
    private const string Segment = "000000010000000000000002";
    private const string History = "00000003.history";
    private const string Timelines = "1 0/0\n2 0/3000060\n3 1/A0\n";
    private const string Fetch = "cp archived fetched";

    private readonly string _data = Directory.CreateTempSubdirectory("pgraft-scripts-").FullName;
    private string _dataTimeline = "1";
    private string _dataEnd = "0";

    public WalScriptTests()
    {
        Directory.CreateDirectory($"{_data}/member");
        Directory.CreateDirectory($"{_data}/pg_wal");
        Write("archived", "WAL");
    }

    public void Dispose() => Directory.Delete(_data, recursive: true);

    [Theory]
    [InlineData("1\t0/3000060\tone\n\n2\t1/A0\ttwo\n", 0)]
    [InlineData("# by hand\n1\t0/03000060\tone\n2\t1/000000a0", 0)]
    [InlineData("1\t0/3000060\tone\n2\t1/A8\ta test restore\n", 1)]
    [InlineData("1\t0/3000060\tone\n", 1)]
    [InlineData("1\t0/3000060\n2\t1/$(true)\n", 1)]
    public void A_history_file_is_compared_by_value(string history, int status)
    {
        Write("member/timelines", Timelines);
        Write("archived", history);

        Assert.Equal(status, Restore(History, Fetch));
    }

    [Theory]
    [InlineData("2", "4294967456", "1\t0/03000060\n", 0)]
    [InlineData("2", "4294967457", "1\t0/3000060\n", 1)]
    [InlineData("2", "100", "1\t0/3000068\n", 1)]
    [InlineData("3", "100", "1\t0/3000060\n2\t1/A0\n", 0)]
    [InlineData("3", "100", "1\t0/3000060\n", 1)]
    public void A_history_must_lead_through_the_data(
        string timeline, string end, string own, int status)
    {
        (_dataTimeline, _dataEnd) = (timeline, end);
        Write($"pg_wal/0000000{timeline}.history", own);
        Write("archived", "1\t0/3000060\tone\n2\t1/A0\ttwo\n");

        Assert.Equal(status, Restore(History, Fetch));
    }

    [Fact]
    public void An_unknown_timeline_is_only_seen_by_a_server_that_is_promoted()
    {
        Write("member/timelines", "1 0/0\n");
        Write("archived", "1\t0/3000060\tone\n");
        Assert.Equal(1, Restore(History, Fetch));

        Write("member/promoted", "");
        Assert.Equal(0, Restore(History, Fetch));
    }

    [Theory]
    [InlineData(Segment, 0)]
    [InlineData("000000010000000000000003", 1)]
    [InlineData("0000000200000000000000FF", 0)]
    [InlineData("000000020000000100000000", 1)]
    [InlineData("000000030000000100000000", 0)]
    public void A_timeline_is_restored_up_to_the_segment_in_which_it_ends(string name, int status)
    {
        Write("member/timelines", Timelines);

        Assert.Equal(status, Restore(name, Fetch));
        Assert.Equal(status == 0, File.Exists($"{_data}/fetched"));
    }

    [Fact]
    public void A_closed_archive_gives_nothing_except_to_a_recovery_that_somebody_has_ordered()
    {
        Write("member/timelines", Timelines);
        Write("member/archive_closed", "");
        Assert.Equal((1, 1), (Restore(Segment, Fetch), Restore(History, Fetch)));
        Assert.False(File.Exists($"{_data}/fetched"));

        Write("pgraft.recovered", "");
        Assert.Equal(0, Restore(Segment, Fetch));
    }

    // Run returns only when no process has the script's output any more.
    [Theory]
    [InlineData("exec sleep 100")]
    [InlineData("sleep 100 | cat >fetched")]
    [InlineData("trap '' TERM; for i in $(seq 20); do sleep 5; done")]
    [InlineData("timeout 100 sh -c 'sleep 100; true'")]
    [InlineData("bash -c 'for i in {1..99}; do sleep 100 & ((i < 9)) || wait -n; done'")]
    public void A_command_that_hangs_is_ended_when_the_archive_is_closed(string hang)
    {
        Write("member/timelines", Timelines);
        var clock = Stopwatch.StartNew();

        Assert.Equal(1, Restore(Segment, $": >member/archive_closed; {hang}"));
        Assert.InRange(clock.Elapsed.TotalSeconds, 0, 50);
    }

    [Theory]
    [InlineData("1\t0/3000060\ta test restore\n", 0)]
    [InlineData("<html>503</html>", 1)]
    [InlineData("", 1)]
    public void The_search_for_foreign_timelines_keeps_only_a_history_file(string text, int status)
    {
        Write("member/timelines", "1 0/0\n");
        Write("member/archive_closed", "");
        Write("archived", text);

        Assert.Equal(status, Run("restore", History, "fetched", Fetch, "kept"));
        Assert.Equal(status == 0, File.Exists($"{_data}/kept"));
    }

    // This "cat" lets the member open the archive right after the old timelines were read.
    [Fact]
    public void Timelines_from_before_the_archive_was_opened_let_nothing_through()
    {
        Write("member/timelines", "1 0/0\n");
        Write("member/archive_closed", "");
        Write("cat", "#!/bin/sh\n/bin/cat \"$1\"; rm member/archive_closed\n");
        File.SetUnixFileMode($"{_data}/cat", UnixFileMode.UserRead | UnixFileMode.UserExecute);

        Assert.Equal(1, Restore(Segment, Fetch));
    }

    // A directory and a loop of links are unreadable for root too.
    [Fact]
    public void What_cannot_be_read_is_not_taken_for_missing()
    {
        Directory.CreateDirectory($"{_data}/member/timelines");
        Assert.Equal(1, Restore(Segment, Fetch));

        Directory.Delete($"{_data}/member", recursive: true);
        Assert.Equal((0, 0), (Restore(Segment, Fetch), Archive("true")));

        File.CreateSymbolicLink($"{_data}/member", "member");
        Assert.Equal((1, 1), (Restore(Segment, Fetch), Archive("true")));
    }

    // PostgreSQL reads 128 + N as signal N.
    [Theory]
    [InlineData("exit 7 # a comment", 7)]
    [InlineData("kill -TERM $$", 143)]
    [InlineData("echo 'unclosed", 2)]
    [InlineData("archive; restore", 127)]
    [InlineData("test $# = 0 && test \"$0$member$wal_name\" = sh", 0)]
    public void A_command_has_a_shell_of_its_own_and_keeps_its_status(string command, int status) =>
        Assert.Equal((status, status), (Restore(Segment, command), Archive(command)));

    [Fact]
    public void A_command_that_is_not_found_does_not_end_a_standby()
    {
        Write("standby.signal", "");

        Assert.Equal(1, Restore(Segment, "./missing"));
    }

    [Fact]
    public void Only_a_registered_primary_or_a_former_one_archives()
    {
        Write("member/database", "{}");
        Write("member/unregistered", "");
        Assert.Equal(1, Archive("true"));

        Write("standby.signal", "");
        Assert.Equal(1, Archive("true"));

        Write("member/inherited", "");
        Assert.Equal(0, Archive("true"));
    }

    [Fact]
    public void A_refused_file_counts_as_archived_if_it_is_inherited_and_can_be_restored()
    {
        Write("pg_wal/file", "WAL");
        Assert.Equal(3, Archive("exit 3", Fetch));

        Write("member/inherited", $"{Segment}\n");
        Assert.Equal(0, Archive("exit 3", Fetch));
        Assert.Equal(3, Archive("exit 3", "echo 'unclosed"));
        Assert.Equal(3, Archive("exit 3", "touch fetched"));
        Assert.Equal(143, Archive("kill -TERM $$", Fetch));
    }

    [Theory]
    [InlineData(Segment, "WAL", "")]
    [InlineData(Segment, "own", $"{Segment}\n")]
    [InlineData(History, "own", "")]
    public void A_segment_that_differs_from_the_archives_is_listed_as_dropped(
        string name, string content, string listed)
    {
        Write("pg_wal/file", content);
        Write("member/inherited", $"{name}\n");
        Write("member/unarchived_dropped", "earlier\n");

        Assert.Equal(0, Run("archive", name, "pg_wal/file", "exit 3", Fetch, "fetched"));

        Assert.Equal($"earlier\n{listed}", File.ReadAllText($"{_data}/member/unarchived_dropped"));
    }

    [Fact]
    public void Only_an_inherited_history_file_may_have_another_size_in_the_archive()
    {
        Write("pg_wal/file", "longer");
        Write("member/inherited", $"{Segment}\n{History}\n");

        Assert.Equal(3, Archive("exit 3", Fetch));
        Assert.Equal(0, Run("archive", History, "pg_wal/file", "exit 3", Fetch, "fetched"));
        Assert.Equal(3, Run("archive", History, "pg_wal/file", "exit 3", ">fetched", "fetched"));
    }

    [Fact]
    public void Without_a_restore_command_it_counts_if_the_command_is_known_to_refuse()
    {
        Write("member/database", "{}");
        Write("member/inherited", $"{Segment}\n");
        Assert.Equal(0, Run("archive", History, "pg_wal/file", "true"));
        Assert.Equal(3, Archive("exit 3"));

        Assert.Equal(0, Run("archive", History, "pg_wal/file", "mkdir once"));
        Assert.Equal(0, Archive("exit 3"));
    }

    [Theory]
    [InlineData("exit 3", "status 3\n")]
    [InlineData("echo one; printf '%%s two' >&2; false", "status 1: %s two\n")]
    [InlineData("printf 'P00 ERROR: put:\\n  403\\nheaders\\n'; false", "status 1: put: 403\n")]
    [InlineData("grep -qx earlier member/archive_output", "")]
    public void The_last_failure_is_kept_until_the_command_has_ended(string command, string kept)
    {
        Write("member/database", "{}");
        Write("member/archive_output", "earlier\n");

        Archive(command);

        Assert.Equal(kept, File.ReadAllText($"{_data}/member/archive_output"));
    }

    [Fact]
    public void A_file_is_archived_although_there_is_no_room_for_the_commands_output()
    {
        Write("member/database", "{}");
        File.CreateSymbolicLink($"{_data}/member/archive_output", "/dev/full");

        Assert.Equal(0, Archive("echo archived"));
    }

    private void Write(string name, string text) => File.WriteAllText($"{_data}/{name}", text);

    private int Restore(string name, string command) => Run("restore", name, "fetched", command);

    private int Archive(string command, string restore = "") =>
        Run("archive", Segment, "pg_wal/file", command, restore, "fetched");

    private int Run(string script, params string[] arguments)
    {
        using var process = Process.Start(
            new ProcessStartInfo("/bin/sh", [PathOf(script), .. arguments])
            {
                WorkingDirectory = _data,
                RedirectStandardError = true,
                Environment =
                {
                    ["PATH"] = $"{_data}:{Environment.GetEnvironmentVariable("PATH")}",
                    ["PGRAFT_MEMBER_DIR"] = $"{_data}/member",
                    ["PGRAFT_DATA_TIMELINE"] = _dataTimeline,
                    ["PGRAFT_DATA_END"] = _dataEnd,
                    ["PGRAFT_SEGMENT_BYTES"] = "16777216",
                },
            })!;
        TestContext.Current.TestOutputHelper?.Write(process.StandardError.ReadToEnd());
        process.WaitForExit();
        return process.ExitCode;
    }

    // tests/mutations/run.sh has the files that lack a guard in a directory of their own.
    private static string PathOf(string script) =>
        Environment.GetEnvironmentVariable("PGRAFT_MUTATED") is { } mutated
            && File.Exists($"{mutated}/shim/wal/{script}.sh")
            ? $"{mutated}/shim/wal/{script}.sh"
            : $"{CHeader.Root}/shim/wal/{script}.sh";
}

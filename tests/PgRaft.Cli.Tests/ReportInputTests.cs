// What a report takes from logs, settings and pgraft's own sentences, and the status's builds.
using System.Text;
using System.Text.Json.Nodes;
using PgRaft.Cli.Commands;

namespace PgRaft.Cli.Tests;

public sealed class ReportInputTests : IDisposable
{
    private const string Time = "2026-03-01 14:05:00.123 UTC";
    private const string Prefix = $"{Time} [77] clerk@shop ";

    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory();

    public void Dispose() => _directory.Delete(recursive: true);

    [Theory]
    [InlineData("log", $"{Prefix}LOG:  pgraft: a \"b\"", "LOG: a \"b\"")]
    [InlineData("log", $"{Prefix}FATAL:  XX000: pgraft: a", "FATAL: a")]
    [InlineData("log", $"{Time} db postgres[7]: [5-1] [7-2] LOG:  pgraft: a", "LOG: a")]
    [InlineData("log", $"{Prefix}FEHLER:  pgraft: [2015] a", "FEHLER: [2015] a")]
    [InlineData("csv", $"{Time},,7,0,LOG,00000,\"pgraft: \"\"b\"\"\",\"row\",", "LOG: \"b\"")]
    [InlineData(
        "json",
        $$"""{"timestamp":"{{Time}}","error_severity":"LOG","message":"pgraft: \"b\"","c":"d"}""",
        "LOG: \"b\"")]
    [InlineData("service", $"{Time} LOG: [111] raft: a", "LOG: [111] raft: a")]
    [InlineData("service", $"{Time} WARNING pgraft: a", "WARNING: a")]
    public void An_own_line_keeps_its_time_level_and_message(
        string kind, string line, string kept) => Assert.Equal($"{Time} {kept}", Read(kind, line));

    [Theory]
    [InlineData("log", $"{Prefix}LOG:  statement: SELECT 'LOG:  pgraft: [1] row'")]
    [InlineData("log", $"{Prefix}STATEMENT:  pgraft: row")]
    [InlineData("log", $"\t{Prefix}LOG:  pgraft: [1] row")]
    [InlineData("log", "Mar  1 14:05:00 db postgres[7]: [5-2] #011LOG:  pgraft: row")]
    [InlineData("log", "Mar  1 14:05:00 db postgres[7]: [5-12]         LOG:  pgraft: row")]
    [InlineData("log", $"{Prefix}ERROR:  pgraft: the key \"row\" is too long")]
    [InlineData("log", $"{Prefix}LOG:  pgraft: [2020] debug: row")]
    [InlineData("log", $"{Prefix}LOG:  pgraft: debug: row")]
    [InlineData("csv", $"{Time},LOG,00000,\"SELECT ',LOG,00000,\"\"pgraft: \nLOG:  pgraft: row'\"")]
    [InlineData("json", """{"error_severity":"LOG","message":"SELECT 'LOG:  pgraft: row'"}""")]
    [InlineData("service", $"{Time} [7] LOG error: {Time} LOG pgraft: row")]
    public void Any_other_line_is_left_out(string kind, string line) =>
        Assert.Equal("", Read(kind, line));

    [Theory]
    [InlineData("x LOG:  statement: ALTER ROLE a PASSWORD 'b'", "x LOG: (left out)")]
    [InlineData("[1] failed: FATAL:  STATEMENT:  row", "[1] failed: FATAL:  STATEMENT: (left out)")]
    [InlineData("[1] failed: FATAL:  too many clients", "[1] failed: FATAL:  too many clients")]
    public void A_client_with_a_name_like_an_own_line_gets_no_statement_in(
        string rest, string kept) =>
        Assert.Equal($"{Time} LOG: {kept}", Read("log", $"{Prefix}app=LOG:  pgraft: {rest}"));

    [Fact]
    public void The_newest_lines_of_a_long_log_fit_the_answer_of_a_task()
    {
        string kept = Read("log", string.Join('\n', Enumerable.Range(1, 3000)
            .Select(i => $"{Prefix}LOG:  pgraft: {new string('ä', 100)} {i}")));

        Assert.EndsWith(" 3000", kept);
        Assert.InRange(JsonValue.Create(kept).ToJsonString().Length, 500_000, 600_000);
    }

    [Fact]
    public void Refused_connections_push_no_event_out() => Assert.Equal(
        "LOG: [1] a\nFATAL: no",
        Read("log", string.Join('\n', Enumerable.Repeat("FATAL:  pgraft: no", 100_000)
            .Prepend("LOG:  pgraft: [1] a"))));

    [Theory]
    [InlineData(160, "0123456789", 0)]
    [InlineData(64, "6789", 96)]
    [InlineData(50, "789", 110)]
    public void The_end_of_a_rotated_log_is_read_and_the_rest_is_counted(
        long bytes, string kept, long unread)
    {
        string[] paths = [.. Enumerable.Range(0, 5).Select(i => $"{_directory.FullName}/{i}")];
        for (int line = 0; line < 10; line++)
        {
            File.AppendAllText(paths[line / 2], $"LOG:  pgraft: {line}\n");
        }

        var (lines, left) = ReportedLog.ReadEnd(paths, isOfService: false, bytes);

        Assert.Equal((kept, unread), (string.Concat(lines.Where(char.IsDigit)), left));
    }

    [Theory]
    [InlineData("Work_Mem = '64MB' # hunter2\r", "work_mem = 64MB")]
    [InlineData("wal_keep_size = '+1024MB'", "wal_keep_size = +1024MB")]
    [InlineData("pgraft.zone = 'A'", "pgraft.zone = A")]
    [InlineData("archive_command = 'send hunter2'", "archive_command = (left out)")]
    [InlineData("shop.pin = 1234", "shop.pin = (left out)")]
    [InlineData("pgraft.zone = 'A hunter2", "(left out)")]
    public void Only_numbers_switches_and_listed_texts_are_shown(string line, string shown) =>
        Assert.Equal([$"2: {shown}"], ReportedSettings.LinesOf($"\uFEFF# hunter2\n{line}\n"));

    [Theory]
    [InlineData("a hunter2 b", "a (left out) b")]
    [InlineData("at https://me:pw@host/x failed", "at https://(left out) failed")]
    [InlineData("ldap ldapbinddn=\"a b\" c", "ldap ldapbinddn=(left out) c")]
    [InlineData("PASSWORD = 'a b\nnext", "PASSWORD = (left out)\nnext")]
    [InlineData("archive_command fails with 1: a b", "archive_command fails with 1: (left out)")]
    [InlineData("line 7 of /a b/pg_hba.conf: bad pw", "line 7 of /a b/pg_hba.conf: (left out)")]
    [InlineData("authentication option name: \"pw\"", "authentication option (left out)")]
    [InlineData("port = 5432 for 1=db:7001", "port = 5432 for 1=db:7001")]
    public void What_a_sentence_quotes_is_cut_alike_by_one_host_or_two(string text, string cut)
    {
        var redaction = new Redaction(["hunter2"]);
        var once = redaction.Apply(new JsonArray(new JsonObject { ["note"] = text }));

        Assert.Equal(cut, (string?)once![0]!["note"]);
        Assert.True(JsonNode.DeepEquals(once, redaction.Apply(once)));
    }

    [Fact]
    public void A_part_that_fails_or_hangs_is_named_and_the_others_stay()
    {
        var (parts, hang) = (new ReportParts(TimeSpan.Zero), new TaskCompletionSource());
        parts.Start("hangs", hang.Task.Wait);
        parts.TryFile("fails", () => throw new IOException("no disk"));
        parts.TryFile("works", () => "text");

        var (files, missing) = parts.Finish(new([]));
        hang.SetResult();

        Assert.Equal("""{"works":"text"}""", files.ToJsonString());
        Assert.Equal(
            """{"fails":"no disk","hangs":"there was no answer within 0 s"}""",
            missing.ToJsonString());
    }

    [Theory]
    [InlineData("1.4.0+a", "1.4", "||")]
    [InlineData(null, "1.4", "||")]
    [InlineData("1.4.0+b", "1.4", "1.4.0+a|1.4.0+b|unknown")]
    [InlineData(null, "1.3", "1.4.0+a|1.3+unknown|unknown")]
    public void The_status_shows_builds_if_they_differ(string? build, string release, string shown)
    {
        var members = new JsonArray(
            new JsonObject { ["build"] = "1.4.0+a", ["release"] = "1.4" },
            new JsonObject { ["build"] = build, ["release"] = release }, new JsonObject());

        Assert.Equal(shown, string.Join('|', members.Select(m => Builds.TextOf(m!, members))));
    }

    private string Read(string kind, string text)
    {
        string path = $"{_directory.FullName}/saved.{kind}";
        File.WriteAllText(path, $"{text}\r\n", Encoding.UTF8);
        return ReportedLog.Read(path, isOfService: kind == "service");
    }
}

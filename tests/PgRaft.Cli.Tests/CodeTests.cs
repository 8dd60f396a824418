// The codes of reasons and notes, as the manual lists them and as the program reads them.
using System.Text.Json;
using System.Text.RegularExpressions;
using PgRaft.Cli.Client;
using PgRaft.Core.Failover;

namespace PgRaft.Cli.Tests;

public sealed class CodeTests
{
    [Theory]
    [InlineData("The database", typeof(ReasonCodes))]
    [InlineData("A server", typeof(NoteCodes))]
    [InlineData("A restart", typeof(RestartCodes))]
    public void The_manual_lists_each_code(string heading, Type codes) => Assert.Equal(
        codes.GetFields().Select(field => (string)field.GetValue(null)!).Order(), Listed(heading));

    [Fact]
    public void The_manual_lists_each_code_that_is_given_to_a_finding() => Assert.Empty(
        Directory.GetFiles($"{TestRun.Top}/src", "*.cs", SearchOption.AllDirectories)
            .Concat(Directory.GetFiles($"{TestRun.Top}/shim", "*.c", SearchOption.AllDirectories))
            .SelectMany(file => Regex.Matches(File.ReadAllText(file), @"\b[Cc]ode(?::| =) ""(\w+)"))
            .Select(match => match.Groups[1].Value).Except(Listed("Findings")));

    [Theory]
    [InlineData("""{"note": "applications would fail if it were the primary"}""", "shortcoming")]
    [InlineData("""{"note": "applications, reworded", "note_code": "silent"}""", "silent")]
    [InlineData("""{"note": "its disk is nearly full", "note_code": null}""", null)]
    public void A_sentence_counts_only_if_it_comes_without_a_code(string row, string? code) =>
        Assert.Equal(code, JsonSerializer.Deserialize(row, ViewJson.Default.MemberRow)!.NoteCode);

    private static IEnumerable<string> Listed(string heading) => Regex.Matches(
            File.ReadAllText($"{TestRun.Top}/docs/reference/codes.md").Split("\n## ")
                .Single(section => section.StartsWith(heading, StringComparison.Ordinal)),
            @"(?m)^\| `(\w+)`")
        .Select(match => match.Groups[1].Value).Order();
}

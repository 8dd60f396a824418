// Times, addresses and tokens as people type and save them.
using System.Text;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Tests;

public sealed class InputTests
{
    [Fact]
    public void Only_a_password_that_cannot_be_guessed_is_hashed_in_one_round()
    {
        Assert.StartsWith(
            "SCRAM-SHA-256$1:", ReplicationLogin.VerifierOf(JoinToken.NewPassword()));
        Assert.StartsWith("SCRAM-SHA-256$4096:", ReplicationLogin.VerifierOf("decade"));
        Assert.StartsWith("SCRAM-SHA-256$4096:", ReplicationLogin.VerifierOfNobody());
    }

    [Theory]
    [InlineData("90s", 90)]
    [InlineData(" 10 Min ", 600)]
    [InlineData("1h30m", 5400)]
    [InlineData("1,5\u00a0hours", 5400)]
    [InlineData("500ms", 0.5)]
    public void A_time_is_read(string text, double seconds) =>
        Assert.Equal(seconds, Duration.Parse(text).TotalSeconds);

    [Theory]
    [InlineData("3000")]
    [InlineData("1h30")]
    [InlineData("1,500 ms")]
    [InlineData("1 month")]
    [InlineData("-5m")]
    [InlineData("0s")]
    [InlineData("99999999999999999999d")]
    public void A_time_that_could_mean_something_else_is_refused(string text) =>
        Assert.Contains("unit", Assert.Throws<CommandException>(() => Duration.Parse(text)).Hint);

    [Theory]
    [InlineData("64MB", 64 << 20)]
    [InlineData(" 64 m ", 64 << 20)]
    [InlineData("1,5\u00a0GiB", 3 << 29)]
    [InlineData("9000 bytes", 9000)]
    public void A_size_is_read(string text, long bytes) =>
        Assert.Equal((bytes, bytes), (Size.Parse(text), Size.Parse(Size.Exactly(bytes))));

    [Theory]
    [InlineData("64")]
    [InlineData("1,500 kB")]
    [InlineData("-1MB")]
    [InlineData("64 Mbit")]
    public void A_size_that_could_mean_something_else_is_refused(string text) =>
        Assert.Contains("unit", Assert.Throws<CommandException>(() => Size.Parse(text)).Hint);

    [Theory]
    [InlineData(" DB1.Example.com. ", "db1.example.com:5432")]
    [InlineData("10.0.1.11:5433", "10.0.1.11:5433")]
    [InlineData("2001:DB8:0::1", "[2001:db8::1]:5432")]
    [InlineData("[::1]:5433", "[::1]:5433")]
    public void An_address_is_read(string text, string expected) =>
        Assert.Equal(expected, Endpoint.Parse(text).ToString());

    [Theory]
    [InlineData("10.0.1")]
    [InlineData("010.0.1.11")]
    [InlineData("db1,db2")]
    [InlineData("db1:70000")]
    [InlineData("db1' sslmode='disable")]
    [InlineData("")]
    public void What_is_no_single_address_is_refused(string text) => Assert.Equal(
        ExitCode.Usage, Assert.Throws<CommandException>(() => Endpoint.Parse(text)).Code);

    [Fact]
    public void A_token_is_found_in_a_saved_command_that_was_wrapped()
    {
        var token = JoinToken.Create();
        string path = Path.GetTempFileName();
        string text = $"pgraft join 10.0.1.11 --token {token}\r\n".Insert(70, "\r\n  ");
        File.WriteAllText(path, text, Encoding.Unicode);

        var read = JoinToken.Read(null, path);

        File.Delete(path);
        Assert.Equal(token, read);
        Assert.Throws<CommandException>(() => JoinToken.Parse($"{token}"[..^1]));
    }

    [Fact]
    public void Random_text_is_read_or_refused_as_wrong_usage()
    {
        var random = new Random(1);
        Func<string, object>[] parsers = [t => Duration.Parse(t), Endpoint.Parse, JoinToken.Parse];
        for (int i = 0; i < 3000; i++)
        {
            string text = random.GetString("019.:[],hms -'\n", random.Next(9));
            Assert.True(
                Record.Exception(() => parsers[i % parsers.Length](text))
                    is null or CommandException { Code: ExitCode.Usage },
                text);
        }
    }

    [Fact]
    public void Text_of_a_server_cannot_steer_the_terminal() =>
        Assert.Equal("a [2J \nb", Output.Printable("a\e[2J\r\nb"));

    [Fact]
    public void The_manual_has_every_verb_and_option_and_the_examples_of_the_help_are_valid()
    {
        string page = File.ReadAllText($"{TestRun.Top}/docs/reference/program.md");
        var root = new Verbs(new Output(isJson: false)).CreateRoot();

        foreach (var verb in root.Subcommands)
        {
            Assert.Contains($"`pgraft {verb.Name}", page);
            Assert.All(verb.Options, option => Assert.Contains(option.Name, page));
            using var help = new StringWriter();
            root.Parse([verb.Name, "--help"]).Invoke(new() { Output = help });
            string[] examples = $"{help}".Split("Examples:")[1].Split("\n  pgraft ")[1..];
            Assert.NotEmpty(examples);

            // Unlike a shell, this parser knows only double quotes.
            Assert.All(
                examples,
                e => Assert.Empty(root.Parse(e.Split('\n', '>')[0].Replace('\'', '"')).Errors));
        }
    }
}

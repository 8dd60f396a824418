// The runner of operations, with steps that only note that they were called.
using PgRaft.Cli.Commands;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;
using PgRaft.Cli.Steps;

namespace PgRaft.Cli.Tests;

public sealed class RunnerTests : IDisposable
{
    private static readonly SetupOptions Options =
        SetupOptions.Of(new System.CommandLine.RootCommand().Parse(""));

    private readonly string _directory = Directory.CreateTempSubdirectory("pgraft").FullName;
    private readonly List<string> _calls = [];
    private string? _failing;

    private LocalServer Server => new($"{_directory}/data", _directory);

    private string Stage => Journal.Read(Server)!.Progress.Stage;

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    [Fact]
    public void A_failed_step_is_continued_and_those_before_it_are_not_repeated()
    {
        Write("join", Progress.Preparing);
        _failing = "run B";

        var failure = Assert.Throws<CommandException>(() => NewRunner().Complete());
        _failing = null;
        NewRunner().Complete();

        Assert.Equal((ExitCode.Unfinished, true), (failure.Code, failure.Hint!.Contains("undo")));
        Assert.Equal(["run A", "run B", "run B", "check C", "run C"], _calls);
        Assert.Equal(Progress.Done, Stage);
        Assert.Empty(Journal.Read(Server)!.Membership.Launch.Environment);
    }

    [Theory]
    [InlineData("check C", true)]
    [InlineData("run C", false)]
    public void A_step_without_an_undo_counts_once_its_check_has_passed(string call, bool canUndo)
    {
        Write("join", Progress.Preparing);
        _failing = call;

        Assert.Throws<CommandException>(() => NewRunner().Complete());

        Assert.Equal(canUndo, NewRunner().CanUndo);
    }

    [Fact]
    public void An_undo_goes_backwards_and_is_continued_too()
    {
        Write("join", "B");
        _failing = "undo A";

        Assert.Throws<CommandException>(() => NewRunner().Undo());
        _failing = null;
        NewRunner().Undo();

        Assert.Equal(["undo B", "undo A", "undo A"], _calls);
        Assert.Null(Journal.Read(Server));
    }

    [Theory]
    [InlineData("init", "Preparing", "Adding Done")]
    [InlineData("join", "Preparing Copying Placing Starting Adding", "Done")]
    [InlineData("reinit", "Preparing Copying", "Placing Starting Done")]
    public void Each_stage_of_release_1_2_is_known_and_can_be_undone_as_then(
        string verb, string early, string late)
    {
        foreach (string stage in $"{early} {late}".Split(' '))
        {
            Write(verb, stage);

            var runner = new Runner(OperationTable.Of(Journal.Read(Server)!, Options, new(false)));

            Assert.Equal((stage, early.Contains(stage)), (stage, runner.CanUndo));
        }
    }

    [Theory]
    [InlineData("join", "Later")]
    [InlineData("later", "Copying")]
    public void What_a_later_release_has_begun_is_left_alone(string verb, string stage)
    {
        Write(verb, stage);

        var error = Assert.Throws<CommandException>(() => Undo.Run(Options, Server, new(false)));

        Assert.Equal((ExitCode.Refused, stage), (error.Code, Stage));
    }

    [Theory]
    [InlineData("join", "Copying", "pgraft undo")]
    [InlineData("join", "Adding", "Run it again.")]
    [InlineData("reinit", "Placing", "--replace")]
    [InlineData("move", "Starting", "--replace")]
    [InlineData("remove", "Cleaning", "Run it again.")]
    public void An_unfinished_operation_keeps_others_away_and_names_only_ways_that_work(
        string verb, string stage, string way)
    {
        Write(verb, stage);

        var error = Assert.Throws<CommandException>(
            () => OperationTable.Rotation.Begin(Server, new(false)));

        Assert.Equal(ExitCode.Refused, error.Code);
        Assert.Contains(way, error.Hint);
        Assert.Equal(way.Contains("undo"), error.Hint!.Contains("undo"));
    }

    [Fact]
    public void A_rehearsal_does_not_finish_a_removal_whose_steps_are_done()
    {
        Write("remove", Progress.Done);
        var output = new Output(isJson: false);
        output.Rehearse();

        Assert.Throws<RehearsalEndException>(() => Commands.Removal.Run(Options, Server, output));
        Assert.Equal(Progress.Done, Stage);
    }

    [Theory]
    [InlineData("A", 1, 1, null)]
    [InlineData("B", 1, 1, "Run the same command again to continue.")]
    [InlineData("C", 1, 5, "Advice.")]
    [InlineData("C", 3, 3, null)]
    public void Without_a_journal_a_failure_ends_the_steps_and_says_how_to_continue(
        string failing, int code, int shown, string? hint)
    {
        Step Of(string name) => new(name, () => _calls.Add(
            name == failing ? throw new CommandException((ExitCode)code, name) : name));

        var error = Assert.Throws<CommandException>(() => Runner.Complete(
            new(false), Of("A"), Of("B"), Of("C") with { Advice = () => "Advice." }, Of("D")));

        Assert.Equal((shown, hint), ((int)error.Code, error.Hint));
        Assert.Equal("ABCD".Split(failing)[0], string.Concat(_calls));
    }

    [Fact]
    public void A_rehearsal_runs_no_step()
    {
        var output = new Output(isJson: false);
        output.Rehearse();

        Assert.Throws<RehearsalEndException>(
            () => Runner.Complete(output, new Step("A", () => _calls.Add("A"))));
        Assert.Empty(_calls);
    }

    [Fact]
    public void A_session_that_was_ended_names_its_server_and_the_way_to_continue()
    {
        var error = CommandException.From(
            new Npgsql.PostgresException("terminating", "FATAL", "FATAL", "57P01"), new("db1", 1));

        Assert.Equal((ExitCode.Unfinished, "57P01"), (error.Code, error.SqlState));
        Assert.Contains("db1:1 has ended the session", error.Message);
        Assert.Contains("repeat the command", error.Hint);
    }

    private void Write(string verb, string stage)
    {
        Directory.CreateDirectory(Server.Home);
        File.WriteAllText(
            Journal.PathOf(Server),
            File.ReadAllText($"{TestRun.Top}/tests/PgRaft.Cli.Tests/golden/setup.json")
                .Replace("/srv", _directory).Replace("join", verb).Replace("Copying", stage));
    }

    private Runner NewRunner() => new(new Noted(Journal.Read(Server)!, call => () =>
    {
        _calls.Add(call);
        if (call == _failing)
        {
            throw new CommandException(ExitCode.Failed, call);
        }
    }));

    private sealed class Noted(Journal journal, Func<string, Action> call)
        : Operation(journal, RunnerTests.Options, new(false))
    {
        public override IReadOnlyList<Step> Steps =>
        [
            new(Progress.Preparing, call("run A"), call("undo A")),
            new("B", call("run B"), call("undo B")),
            new("C", call("run C")) { Check = call("check C") },
        ];
    }
}

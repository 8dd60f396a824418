// What of the engine's own log comes through.
using Microsoft.Extensions.Logging;
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Storage;
using PgRaft.Core;
using Xunit;

namespace PgRaft.Consensus.Tests.Guards;

public sealed class EngineLoggerTests
{
    private readonly List<(LogLevel Level, string Text)> _lines = [];

    [Fact]
    public void Errors_come_through_and_the_rest_is_chatter()
    {
        var logger = new EngineLogger(new Recorder(_lines), () => false, () => { });

        Log(logger, LogLevel.Warning, "nobody is there", null);
        Log(logger, LogLevel.Error, "it failed", new IOException("a defect"));

        Assert.Equal([(LogLevel.Debug, "nobody is there"), (LogLevel.Error, "it failed")], _lines);
    }

    // Removing a member cancels the calls to it.
    [Fact]
    public void A_cancelled_call_is_no_error()
    {
        var logger = new EngineLogger(new Recorder(_lines), () => false, () => { });

        Log(logger, LogLevel.Error, "it failed", new OperationCanceledException());

        Assert.Equal([(LogLevel.Debug, "it failed")], _lines);
    }

    // A full disk ends the node, which says so; the rounds on their way then fail one by one.
    [Fact]
    public void A_failure_of_the_log_is_reported_once()
    {
        var logger = new EngineLogger(new Recorder(_lines), () => false, () => { });
        var first = new PgraftException(StatusCode.DiskFull, "cannot write: the disk is full");

        Log(logger, LogLevel.Error, "first", first);
        Log(logger, LogLevel.Error, "later", StorageErrors.Again(first));

        Assert.Equal([(LogLevel.Error, "first"), (LogLevel.Debug, "later")], _lines);
    }

    private static void Log(
        EngineLogger logger, LogLevel level, string text, Exception? exception) =>
        logger.Log(level, default, text, exception, static (words, _) => words);

    private sealed class Recorder(List<(LogLevel Level, string Text)> lines) : ILogger
    {
        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) => true;

        public void Log<TState>(
            LogLevel logLevel, EventId eventId, TState state, Exception? exception,
            Func<TState, Exception?, string> formatter) =>
            lines.Add((logLevel, formatter(state, exception)));
    }
}

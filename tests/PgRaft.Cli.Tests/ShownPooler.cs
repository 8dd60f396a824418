// Ends a pooler with its test.
// Threading: one test. Failure: the end of its log is shown if the test has failed.
namespace PgRaft.Cli.Tests;

internal sealed class ShownPooler(TestPooler pooler) : IAsyncDisposable
{
    public ValueTask DisposeAsync()
    {
        if (TestContext.Current.TestState?.Result == TestResult.Failed
            && File.Exists(pooler.LogFile))
        {
            TestContext.Current.TestOutputHelper?.WriteLine(string.Join(
                '\n', File.ReadLines(pooler.LogFile).TakeLast(80).Prepend("--- pooler")));
        }

        return pooler.DisposeAsync();
    }
}

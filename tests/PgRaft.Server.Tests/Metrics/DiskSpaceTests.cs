// A file system that does not answer, as one of a network, costs the page its two metrics and
// nobody anything else. Threading: one test. Failure: assertions.
using System.Collections.Concurrent;
using System.Text;

using PgRaft.Core;
using PgRaft.Server.Hosting;
using PgRaft.Server.Http;
using PgRaft.Server.Metrics;
using PgRaft.Server.Requests;
using PgRaft.Server.Tests.Fakes;

using Xunit;

namespace PgRaft.Server.Tests.Metrics;

public sealed class DiskSpaceTests
{
    private const string Free = "pgraft_disk_free_bytes";
    private const string Size = "pgraft_disk_size_bytes";

    [Fact]
    public async Task A_file_system_that_does_not_answer_is_asked_once_and_off_the_pool()
    {
        var answers = Eventually.NewSignal();
        var onPool = new ConcurrentQueue<bool>();
        var token = TestContext.Current.CancellationToken;
        var page = PageOf(() =>
        {
            onPool.Enqueue(Thread.CurrentThread.IsThreadPoolThread);
            answers.Task.Wait(TimeSpan.FromSeconds(20), token);
            return new DiskSpace(3, 7);
        });

        var scrapes = await Task.WhenAll(ScrapeAsync(page), ScrapeAsync(page));

        Assert.Equal([false], onPool);
        foreach (var scraped in scrapes)
        {
            Assert.Equal(1, scraped["pgraft_worker_state{state=\"starting\"}"]);
            Assert.DoesNotContain(scraped.Types.Keys, name => name is Free or Size);
        }

        answers.SetResult();
        var later = await Eventually.GetAsync(
            () => ScrapeAsync(page), scraped => scraped.Samples.ContainsKey(Free), Free);
        Assert.Equal((3, 7), (later[Free], later[Size]));
    }

    [Fact]
    public async Task Each_page_asks_anew()
    {
        int asked = 0;
        var page = PageOf(() => new DiskSpace(++asked, 7));
        Assert.Equal(1, (await ScrapeAsync(page))[Free]);
        Assert.Equal(2, (await ScrapeAsync(page))[Free]);
    }

    [Theory]
    [InlineData(typeof(IOException))]
    [InlineData(typeof(UnauthorizedAccessException))]
    public async Task A_file_system_that_does_not_tell_has_no_metrics(Type error)
    {
        var page = PageOf(() => throw (Exception)Activator.CreateInstance(error)!);
        Assert.DoesNotContain(Size, (await ScrapeAsync(page)).Samples.Keys);
    }

    [Fact]
    public async Task A_directory_that_has_gone_has_no_metrics()
    {
        string missing = Path.Combine(Path.GetTempPath(), Guid.NewGuid().ToString());
        var page = PageOf(() => DiskSpace.Of(missing));
        Assert.DoesNotContain(Size, (await ScrapeAsync(page)).Samples.Keys);
    }

    private static async Task<Exposition> ScrapeAsync(MetricsPage page)
    {
        byte[] text = await page.RenderAsync();
        await Task.Yield(); // it may go on where the disk was asked
        return Exposition.Parse(Encoding.UTF8.GetString(text));
    }

    private static MetricsPage PageOf(Func<DiskSpace> read)
    {
        var options = TestHost.Options("/").Node;
        var counters = new RequestCounters(1);
        var publisher = new StatusPublisher(new StatusRecorder(), counters, default);
        var findings = new FindingReport(options, [], () => null, () => null);
        return new MetricsPage(
            new NodeReport(options, publisher, new StateMachine(), counters, findings),
            new DiskSpaceReader(read));
    }
}

// A browser (Debian's chromium, headless) on one page, driven by Playwright. To start one costs
// more than most tests do, so all share its process; each page has storage and a cache of its own.
//
// Threading: one test, one command at a time. Failure: Playwright's exceptions, which name the
// command; an error or a warning in the page's console is a failure when the page is closed.
using System.Collections;
using System.Collections.Concurrent;
using Microsoft.Playwright;

namespace PgRaft.Cluster.Tests.Support;

internal sealed class Browser : IAsyncDisposable
{
    private const string Program = "/usr/bin/chromium";

    // The page asks for its data every two seconds, and shows five of them in some pictures.
    private const float ExpectLimitMs = 60_000;

    private static readonly Lazy<Task<IBrowser>> Shared = new(() => Task.Run(LaunchAsync));

    private readonly ConcurrentQueue<string> _complaints = new();

    private Browser(IPage page)
    {
        Page = page;
        page.Console += (_, message) =>
        {
            if (message.Type is "error" or "warning" && !IsLoss(message.Text))
            {
                _complaints.Enqueue(message.Text);
            }
        };
        page.PageError += (_, error) => _complaints.Enqueue(error);
        page.Request += (_, request) => Requests.Enqueue(request.Url);
    }

    public IPage Page { get; }

    /// <summary>Every address that the page has asked for.</summary>
    public ConcurrentQueue<string> Requests { get; } = new();

    /// <summary>Whether the server that the page asks may be away: what the browser says of that
    /// is no complaint then.</summary>
    public bool MayLoseServer { get; init; }

    /// <summary>Opens a page; the script is run in it before its own.</summary>
    public static async Task<Browser> OpenAsync(
        string url, string? script = null, int width = 1200, int height = 1100,
        ColorScheme scheme = ColorScheme.Light, bool mayLoseServer = false)
    {
        var browser = await Shared.Value;
        var page = await browser.NewPageAsync(new BrowserNewPageOptions
        {
            ViewportSize = new ViewportSize { Width = width, Height = height },
            ColorScheme = scheme,
        });
        var opened = new Browser(page) { MayLoseServer = mayLoseServer };
        if (script is not null)
        {
            await page.AddInitScriptAsync(script);
        }

        await page.GotoAsync(url);
        return opened;
    }

    private static async Task<IBrowser> LaunchAsync()
    {
        Assertions.SetDefaultExpectTimeout(ExpectLimitMs);
        var variables = Environment.GetEnvironmentVariables().Cast<DictionaryEntry>()
            .ToDictionary(variable => (string)variable.Key, variable => (string)variable.Value!);
        variables["LD_PRELOAD"] =
            await PreloadedLibrary.CompileAsync("PgRaft.Cluster.Tests/Support/no_netlink.c");
        var playwright = await Playwright.CreateAsync();
        var browser = await playwright.Chromium.LaunchAsync(new BrowserTypeLaunchOptions
        {
            ExecutablePath = InstalledTool.Find(Program),
            Args = ["--no-sandbox", "--disable-gpu"],
            Env = variables,
        });
        TestRun.AtEnd(() =>
        {
            // After an interrupt it is gone already, and that is no error.
            Task.WaitAny([Task.Run(() => browser.CloseAsync())], Poll.DefaultDeadline);
            playwright.Dispose();
        });
        return browser;
    }

    private bool IsLoss(string text) =>
        MayLoseServer && text.StartsWith("Failed to load resource", StringComparison.Ordinal);

    /// <summary>Closes the page.</summary>
    public async ValueTask DisposeAsync()
    {
        await Page.Context.CloseAsync();
        Assert.Empty(_complaints);
    }
}

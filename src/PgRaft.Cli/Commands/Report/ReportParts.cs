// The files of a report, and the reason for each part that is missing. A part counts as missing
// from its start until its success, so one that hangs is named too.
// Threading: any thread adds; one starts and finishes. A thread that is late is abandoned.
// Failure: any failure of a part, also a defect, becomes its reason.
using System.Collections.Concurrent;
using System.Text.Json.Nodes;

namespace PgRaft.Cli.Commands;

internal sealed class ReportParts(TimeSpan limit)
{
    private readonly ConcurrentDictionary<string, JsonNode> _files = [];
    private readonly ConcurrentDictionary<string, JsonNode> _missing = [];
    private readonly List<Task> _running = [];

    private string Overdue => $"there was no answer within {limit.TotalSeconds:0.#} s";

    public void Miss(string part, string reason) => _missing[part] = reason;

    public void Try(string part, Action work)
    {
        try
        {
            Miss(part, Overdue);
            work();
            _missing.TryRemove(part, out _);
        }
        catch (Exception e)
        {
            Miss(part, e.Message);
        }
    }

    /// <summary>A string becomes a text file, and all else JSON.</summary>
    public void TryFile(string name, Func<JsonNode> read) => Try(name, () => _files[name] = read());

    public void Start(string part, Action work)
    {
        Miss(part, Overdue);
        _running.Add(Task.Factory.StartNew(() => Try(part, work), TaskCreationOptions.LongRunning));
    }

    public void StartFile(string name, Func<JsonNode> read) =>
        Start(name, () => _files[name] = read());

    public void Await()
    {
        _ = Task.WhenAll(_running).Wait(int.CreateSaturating(limit.TotalMilliseconds));
        _running.Clear();
    }

    /// <summary>This is the only way out, so nothing escapes the redaction.</summary>
    public (JsonObject Files, JsonObject Missing) Finish(Redaction redaction)
    {
        JsonObject Cleaned(ConcurrentDictionary<string, JsonNode> parts) => new(parts.ToArray()
            .OrderBy(part => part.Key, StringComparer.Ordinal)
            .Select(part => KeyValuePair.Create(part.Key, redaction.Apply(part.Value))));

        // In this order, a part that ends just now is in both lists rather than in neither.
        Await();
        var missing = Cleaned(_missing);
        return (Cleaned(_files), missing);
    }

    /// <summary>Returns what <see cref="Merge"/> takes on another host.</summary>
    public string ToAnswer(Redaction redaction)
    {
        var (files, missing) = Finish(redaction);
        return new JsonObject { ["files"] = files, ["missing"] = missing }.ToJsonString();
    }

    public void Merge(string folder, string answer)
    {
        var parsed = JsonNode.Parse(answer)!;
        foreach (var (key, parts) in new[] { ("files", _files), ("missing", _missing) })
        {
            foreach (var (name, content) in parsed[key]!.AsObject())
            {
                parts[folder + Path.GetFileName(name)] = content!;
            }
        }
    }
}

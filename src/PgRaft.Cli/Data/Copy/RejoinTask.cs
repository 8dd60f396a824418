// Makes a server whose WAL has diverged a standby again, in stages. The task is a file in data_dir,
// which survives any interruption: a later start continues from the stage that the file names.
// Threading: one thread, below a postmaster without other children, which holds rejoin.lock.
// Failure: while the old data is in place the task is given up, so that the member votes again and
// can show the reason. After that it is tried until it succeeds or the server is stopped.
using System.Text.Json.Nodes;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Data;

/// <summary>The task's file contains one of these names, in lower case.</summary>
internal enum TaskStage
{
    /// <summary>See whether pg_rewind can help.</summary>
    Rewind,

    /// <summary>Set the data aside, and rewind it there unless it is to take a delta.</summary>
    Aside,

    /// <summary>Take a delta from the repository, or else a copy.</summary>
    Clone,

    /// <summary>Put the rewound data or the copy in place.</summary>
    Place,

    Done,
}

internal sealed class RejoinTask
{
    private const int MostTries = 5;
    private const int LongestPauseSeconds = 60;

    // A longer error is cut, so that a member's note has room for it and for advice.
    private const int ErrorLength = 319;

    private readonly TaskSettings _settings;
    private readonly TaskProgress _progress;
    private readonly TaskRunner _runner;
    private readonly Places _places;
    private readonly Exchange _exchange;
    private readonly Rewind _rewind;
    private readonly TaskRepository _repository;
    private readonly Delta _delta;
    private readonly string _source;
    private TaskStage _stage;
    private int _failedCopies;

    // Why the last try has failed, if the next one is bound to fail too.
    private string? _refusal;

    public RejoinTask(TaskSettings settings)
    {
        (_settings, _progress) = (settings, new(settings.MemberDirectory, settings.NodeId));
        (_runner, _places) = (new(settings.BinDirectory, _progress), new(settings));
        (_exchange, _repository) = (new(_places), new(settings, _runner));
        _rewind = new(settings, _runner, _repository, _places, _progress);
        _delta = new(settings, _repository, _places, _progress);
        string[] fields =
            RawText.Decode(Files.ReadBytes(PathOf("rejoin"))).TrimEnd('\n').Split(' ', 2);
        (_stage, _source) = (Enum.Parse<TaskStage>(fields[0], ignoreCase: true), fields[1]);
    }

    // Whether the old data is in place, and this server can start as it is.
    private bool IsUnchanged =>
        _stage == TaskStage.Rewind || (_stage == TaskStage.Clone && !Exchange.IsStub);

    /// <summary>Returns when the task is done and its file is gone, or when the postmaster should
    /// give it up. In the second case it returns the reason, unless the only trouble is that no
    /// primary answered.</summary>
    public string? Run()
    {
        _ = Try(() => Spool.End(_settings.Data));
        _repository.Install();
        for (int failures = 0; ;)
        {
            TaskRunner.ThrowIfStopped();
            ServerLog.Write($"making this server a standby ({NameOf(_stage)})");
            var next = _stage;
            if (Try(() => next = CarryOutStage()) && next != _stage && Try(() => Enter(next)))
            {
                if (next == TaskStage.Done)
                {
                    ServerLog.Write("this server can follow the primary now");
                    _progress.End();
                    return null;
                }

                continue;
            }

            if (_refusal is not null)
            {
                ServerLog.Write($"this server's data was not replaced: {_refusal}");
            }

            if ((++failures >= MostTries || _refusal is not null) && IsUnchanged)
            {
                _ = Try(_exchange.Abandon);
                _progress.End();
                return _refusal;
            }

            _progress.Show($"waiting to try again; {_refusal ?? "the server's log says why"}");

            // Only failed copies lengthen the pause: a copy is a load on the primary, and the
            // search for the primary is not.
            TaskRunner.Pause(
                Math.Min(1 << Math.Clamp(_failedCopies - 1, 0, 16), LongestPauseSeconds));
        }
    }

    private static bool Try(Action step) => ServerLog.Try(step);

    private static string NameOf(TaskStage stage) => stage.ToString().ToLowerInvariant();

    private string PathOf(string name) => $"{_settings.MemberDirectory}/{name}";

    private void Enter(TaskStage stage)
    {
        if (stage == TaskStage.Done)
        {
            Disk.Remove(PathOf("rejoin.failed"));
            Files.Delete(PathOf("rejoin"));
        }
        else
        {
            Files.WritePrivate(PathOf("rejoin"), $"{NameOf(stage)} {_source}\n");
        }

        _stage = stage;
    }

    // Returns the next stage, or the same stage if it has failed.
    private TaskStage CarryOutStage()
    {
        _refusal = IsUnchanged ? new Layout(_settings, _places).FindObstacle() : null;
        if (_refusal is not null)
        {
            return _stage;
        }

        if (_stage == TaskStage.Place)
        {
            _progress.Begin("about to start", "putting the new data in place");
            PutInPlace();
            return TaskStage.Done;
        }

        _progress.Begin(
            _stage == TaskStage.Clone ? "being copied" : "being rewound",
            "looking for the primary");
        var finder = new SourceFinder(_settings, _runner);
        if (finder.Find(_source, mayBeLater: !IsUnchanged, out _refusal) is not { } source)
        {
            // The data is still in place, unless a crash came while it was being set aside.
            return _stage != TaskStage.Aside || Files.Exists(Exchange.Old) ? _stage
                : Exchange.IsForDelta() ? TaskStage.Clone
                : TaskStage.Rewind;
        }

        InheritRestart(source.AskRestartedLsn());
        return _stage switch
        {
            TaskStage.Rewind => _rewind.Prepare(source),
            TaskStage.Aside => SetAsideAndChange(source),
            _ => CloneOrCount(source),
        };
    }

    // Takes over the source's restarted_lsn. WAL that the source has written since its restart does
    // not prove that it has lost any. Without this, the source could not be appointed again, and
    // neither could this server while its data needs more WAL.
    private void InheritRestart(ulong lsn)
    {
        const string Name = "restarted_lsn";
        if (Files.TryRead(_settings.NextRecord) is { } text && JsonNode.Parse(text) is { } record
            && ((ulong?)record[Name] ?? 0) != lsn)
        {
            record[Name] = lsn;
            Files.WritePrivate(_settings.NextRecord, record.ToJsonString());
        }
    }

    // An interrupted rewind cannot be repeated, so the task's file says "clone" before the rewind
    // begins.
    private TaskStage SetAsideAndChange(Source source)
    {
        Exchange.Run();
        Enter(TaskStage.Clone);
        if (Exchange.IsForDelta())
        {
            return CloneOrCount(source);
        }

        _rewind.Run(source);
        return TaskStage.Place;
    }

    private TaskStage CloneOrCount(Source source)
    {
        if (!_rewind.PrefersCopy && _delta.Try(source, _rewind.LacksRoom) is { } next)
        {
            return next;
        }

        try
        {
            _progress.Begin("being copied", "waiting for the first data");
            new Clone(_settings, _places).Run(source, mayUseCommand: !_delta.HasFailed);
            return TaskStage.Place;
        }
        catch (IOException e) when (_rewind.PrefersCopy)
        {
            ServerLog.Write($"the copy has failed, so the data is rewound: {e.Message}");
            _rewind.StopPreferringCopy();
            return TaskStage.Rewind;
        }
        catch (IOException e)
        {
            if (++_failedCopies > 1)
            {
                string cause =
                    (e as ToolException)?.Cause ?? (e as OtherDataException)?.Cause ?? e.Message;
                _refusal = "the primary's data could not be copied: "
                    + cause[..Math.Min(cause.Length, ErrorLength)]
                    + (Files.Exists(Exchange.Aside)
                        ? $"; if there is no room, remove {Exchange.Aside} in the data directory"
                        : "");
            }

            throw;
        }
    }

    // The data has the primary's timelines now, so the member's record is replaced too.
    private void PutInPlace()
    {
        // An existing standby.signal is left alone, because it may belong to root.
        if (!Files.Exists("standby.signal"))
        {
            Files.Write("standby.signal", [], Disk.FileMode);
        }

        Files.Delete(PathOf("wal_mark"));
        Exchange.Run();
        _exchange.RemoveLeftovers();

        // Release 1.1 listed the old data's places in this file.
        Disk.Remove(PathOf("rejoin.used"));
        if (Files.Exists(_settings.NextRecord))
        {
            Files.Rename(_settings.NextRecord, _settings.Record);
        }
    }
}

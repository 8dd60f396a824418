// A machine's data disk with its probe, its link, and the poolers that talk to it.
// Threading: one thread. Failure: none.
using PgRaft.Core.Failover;

namespace PgRaft.Core.Tests.Failover.Simulation;

/// <summary>What the probe meets.</summary>
public enum FakeDisk
{
    Sound,
    Hanging,
    Failing,

    /// <summary>The probe waits, while the disk completes other writes.</summary>
    Saturated,

    /// <summary>The same, but only new WAL shows that.</summary>
    SaturatedUncounted,

    /// <summary>The probe gets no processor.</summary>
    Starved,
}

internal sealed class FakeHardware(Clock clock, Node node)
{
    private const int RoundMs = 1000;
    private const int FlapEveryMs = 2300;
    private const int FlapMs = 800;

    private ProbeState _probe = new();
    private long _nextRoundMs;

    /// <summary>Otherwise its member gives no evidence, like one of release 1.3.</summary>
    public bool IsProbed { get; set; }

    public FakeDisk Disk { get; set; }

    public bool IsFlapping { get; set; }

    /// <summary>How many of a hundred reports lose one packet.</summary>
    public int LossPercent { get; set; }

    /// <summary>Whether a packet to this host is lost each second.</summary>
    public bool MissesPackets { get; set; }

    public PoolerWord Poolers { get; set; }

    /// <summary>The poolers that have readers on this server.</summary>
    public int UndrainedPoolers { get; set; }

    /// <summary>Whether they were asked to take their readers away.</summary>
    public bool IsDraining { get; set; }

    public bool StopsCommits => Disk is FakeDisk.Hanging or FakeDisk.Failing;

    public void Heal() => (Disk, IsFlapping, LossPercent, Poolers) = (default, false, 0, default);

    /// <summary>How long lost packets delay a message that is sent now.</summary>
    public int LossDelayMs() => IsFlapping && node.NowMs % FlapEveryMs < FlapMs
        ? FlapMs - (int)(node.NowMs % FlapEveryMs)
        : LossPercent > 0 && clock.Chance(LossPercent) ? 200 : 0;

    public ProbeState? Look()
    {
        if (IsProbed && node.NowMs >= _nextRoundMs)
        {
            _probe = Disk switch
            {
                FakeDisk.Sound => new() { ProvenMs = node.NowMs },
                FakeDisk.Failing => new() { Failure = ("data", "Read-only file system") },
                FakeDisk.Starved => _probe with { Awaited = 0 },
                _ => _probe with
                {
                    Disk = "data",
                    Awaited = _nextRoundMs + 1,
                    DeviceWrites = Disk == FakeDisk.Saturated ? node.NowMs
                        : Disk == FakeDisk.Hanging ? 1
                        : 0,
                },
            };
            _nextRoundMs = _probe.Awaited == 0 ? node.NowMs + RoundMs : _nextRoundMs;
        }

        return IsProbed ? _probe : null;
    }
}

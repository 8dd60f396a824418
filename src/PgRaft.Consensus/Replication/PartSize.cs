// How much goes into one message to a member: as much as its link carries in a small part of the
// election timeout. So each message is answered long before either side takes the other for dead,
// and heartbeats, votes and reads wait behind one of them at most.
//
// It is found by trying, because the link is unknown: what is answered fast is followed by twice as
// much, what takes long by half, and a message that was not answered by the least there is. Time
// that even a heartbeat takes does not count: less would not be answered sooner.
// Threading: under the sender's turn. Failure: none.
using PgRaft.Consensus.Leadership;

namespace PgRaft.Consensus.Replication;

/// <summary>The size of the next message to one member.</summary>
/// <param name="electionTimeout">Lower election timeout.</param>
/// <param name="roundTrip">What short messages to the member take.</param>
internal sealed class PartSize(TimeSpan electionTimeout, RoundTrip roundTrip)
{
    /// <summary>More does not make a fast link faster.</summary>
    public const int MostBytes = 4 * 1024 * 1024;

    /// <summary>An election timeout of 1 s bears 130 kbit/s with it.</summary>
    public const int LeastBytes = 8 * 1024;

    private const int FirstBytes = 32 * 1024;

    /// <summary>What goes into the next message at most.</summary>
    public int Bytes { get; private set; } = FirstBytes;

    /// <summary>A message of so many bytes was answered.</summary>
    public void Answered(int bytes, TimeSpan took)
    {
        took -= TimeSpan.FromMilliseconds(roundTrip.LeastMs ?? 0);
        if (took > electionTimeout / 5)
        {
            Bytes = Math.Max(LeastBytes, Bytes / 2);
        }
        else if (bytes >= Bytes && took < electionTimeout / 10)
        {
            Bytes = Math.Min(MostBytes, Bytes * 2);
        }
    }

    /// <summary>A message was not answered in time.</summary>
    public void Missed() => Bytes = LeastBytes;
}

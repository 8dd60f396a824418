// Whether a joining node reaches the members at the addresses by which the cluster knows them. Only
// that node can tell: a name or a loopback address may lead it to itself, a firewall may let
// connections pass in one direction. A voter that reaches no member is worse than none: it counts,
// but cannot be elected, and writes through it fail.
//
// On the wire it is the end of the message that asks a node to join. A release that does not know
// it passes over it and answers without an end of its own: then nothing is known, and it is added
// as before.
// Threading: no state. Failure: of the leader's part, PgraftException; a place that cannot be
// reached is an answer.
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Transport;

namespace PgRaft.Consensus.Membership;

/// <summary>A member that a new node does not reach.</summary>
/// <param name="NodeId">The member.</param>
/// <param name="Reason">What came of the attempt.</param>
internal sealed record Missed(int NodeId, string Reason);

/// <summary>A new node's ways to the members.</summary>
internal static class Reach
{
    private const int MostPlaces = 1024;
    private static readonly TimeSpan LeastLimit = TimeSpan.FromSeconds(1);

    /// <summary>How long a node tries to reach the others before it answers.</summary>
    public static TimeSpan LimitOf(int electionTimeoutMs)
    {
        var timeout = TimeSpan.FromMilliseconds(electionTimeoutMs);
        return timeout > LeastLimit ? timeout : LeastLimit;
    }

    /// <summary>Adds the members to reach to a request.</summary>
    public static void WritePlaces(FrameWriter request, IReadOnlyCollection<MemberAddress> places)
    {
        request.Int32(places.Count);
        foreach (var place in places)
        {
            request.Int32(place.NodeId).Text(place.Host).Int32(place.Port);
        }
    }

    /// <summary>The members that a request names; none in one that has no such end.</summary>
    public static MemberAddress[] ReadPlaces(ref BodyReader request)
    {
        int count = request.Rest.IsEmpty ? 0 : request.Int32();
        if (count is < 0 or > MostPlaces)
        {
            throw new InvalidDataException($"a request names {count} members");
        }

        var places = new MemberAddress[count];
        for (int i = 0; i < count; i++)
        {
            places[i] = new MemberAddress(request.Int32(), request.Text(), request.Int32());
        }

        return places;
    }

    /// <summary>Adds what was not reached to an answer.</summary>
    public static void WriteMissed(FrameWriter answer, IReadOnlyCollection<Missed> missed)
    {
        answer.Int32(missed.Count);
        foreach (var member in missed)
        {
            answer.Int32(member.NodeId).Text(member.Reason);
        }
    }

    /// <summary>The first that was not reached; null = none, or the node does not say.</summary>
    public static Missed? ReadMissed(ref BodyReader answer) =>
        answer.Rest.IsEmpty || answer.Int32() == 0
            ? null
            : new Missed(answer.Int32(), answer.Text());

    /// <summary>Connects to each of some members, and says which it does not reach.</summary>
    /// <param name="places">Where they are.</param>
    /// <param name="newPeer">Makes connections to one.</param>
    /// <param name="limit">For all of them.</param>
    /// <param name="token">Ends the attempts.</param>
    public static async Task<Missed[]> TryAsync(
        IReadOnlyCollection<MemberAddress> places, Func<MemberAddress, Peer> newPeer,
        TimeSpan limit, CancellationToken token)
    {
        using var either = CancellationTokenSource.CreateLinkedTokenSource(token);
        either.CancelAfter(limit);
        var attempts = places.Select(p => TryAsync(p, newPeer, either.Token));
        var missed = await Task.WhenAll(attempts).ConfigureAwait(false);
        token.ThrowIfCancellationRequested();
        return [.. missed.OfType<Missed>()];
    }

    private static async Task<Missed?> TryAsync(
        MemberAddress place, Func<MemberAddress, Peer> newPeer, CancellationToken token)
    {
        await using var peer = newPeer(place);
        try
        {
            await peer.Client.OpenAsync(token).ConfigureAwait(false);
            return null;
        }
        catch (PeerUnavailableException e)
        {
            // Whose version does not fit is there all the same.
            return e.IsVersionRefusal ? null : new Missed(place.NodeId, e.Message);
        }
        catch (OperationCanceledException)
        {
            return new Missed(place.NodeId, peer.LastError ?? "no connection in time");
        }
    }
}

namespace PgRaft.Consensus;

/// <summary>Answers a request that another member has forwarded.</summary>
/// <param name="senderId">The node id in the hello of the connection that it came over.</param>
/// <param name="request">As that member gave it.</param>
/// <param name="token">Cancelled when the connection ends.</param>
public delegate ValueTask<ReadOnlyMemory<byte>> ForwardHandler(
    int senderId, ReadOnlyMemory<byte> request, CancellationToken token);

// What becomes of a request, for callers to which a task would cost more than the answer.
// Threading: called by the thread that reads the connection, which serves others as well, or by
// the thread that finds it broken. Failure: what an answer throws breaks the connection.
namespace PgRaft.Consensus.Transport;

/// <summary>Told of the end of one request: one of the two, once.</summary>
internal interface IAnswerReceiver
{
    /// <summary>The answer has come. Its body does not change.</summary>
    void Answered(ReadOnlyMemory<byte> body);

    /// <summary>There will be none; the request may have arrived.</summary>
    void Broke();
}

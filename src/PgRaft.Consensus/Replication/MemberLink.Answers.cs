// What a member's reply to an append means, for the replicator and for what is known of the member.
// Threading: the thread that reads the connection. Failure: a reply that is none breaks it.
using PgRaft.Consensus.Loop;
using PgRaft.Consensus.Transport;

namespace PgRaft.Consensus.Replication;

internal sealed partial class MemberLink
{
    /// <summary>An append under way; made just before it leaves.</summary>
    /// <param name="link">Over which it goes.</param>
    /// <param name="outbox">Of its term.</param>
    /// <param name="message">What the replicator asked for.</param>
    /// <param name="lastIndex">The last entry that it carries, or the one before.</param>
    /// <param name="isHeld">Whether what the member lacks could not be sent.</param>
    private sealed class AppendCall(
        MemberLink link, Outbox outbox, Message message, long lastIndex, bool isHeld)
        : IAnswerReceiver
    {
        private readonly long _sentAt = link.Context.Clock.GetTimestamp();

        // Under load the log has more by the time of the answer.
        private readonly bool _reachesEnd = lastIndex >= link.Context.Log.Records.LastIndex;

        public void Answered(ReadOnlyMemory<byte> body)
        {
            var reader = new BodyReader(body);
            var reply = AppendReply.Read(ref reader);
            var peer = link.Peer;
            peer.Contact.Answered();
            if (!outbox.IsCatchingUp)
            {
                peer.Contact.RoundTrip.Measured(_sentAt);
            }

            if (lastIndex > message.PreviousIndex)
            {
                peer.Meters.Replication.Record(link.Context.Clock.GetTimestamp() - _sentAt);
            }

            bool isContact = message.Kind == MessageKind.Contact;
            bool isMatch = !isContact && reply.IsTaken && reply.Term <= outbox.Term;
            if (isMatch && _reachesEnd)
            {
                link.NeedsNoEntries();
            }

            var (outcome, index) = isContact ? (AppendOutcome.Held, 0)
                : !reply.IsTaken ? (AppendOutcome.Refused, reply.Index)
                : (isHeld ? AppendOutcome.Held : AppendOutcome.Matched, lastIndex);
            link.Loop.Post(new AppendAnswered(outbox.Term, link, new AppendAnswer(
                link.NodeId, _sentAt, reply.Term, outcome, message.PreviousIndex, index,
                peer.Contact.RoundTrip.IsFar, peer.ElectionTimeoutMs)));
        }

        public void Broke() => link.Broke(outbox);
    }
}

// A member that gets a snapshot, over a connection of its own: each piece is also a heartbeat. The
// entries after it are kept from its beginning until the member has them or is missed.
// Threading: a thread of its own for each transfer, since it reads the disk; ended by any thread.
// Failure: without room at the member, or descriptors here, it is tried again after a while. A file
// that has been damaged since it was written is replaced by a new one.
using PgRaft.Consensus.Apply;
using PgRaft.Consensus.Loop;
using PgRaft.Consensus.Storage;
using PgRaft.Consensus.Transport;
using PgRaft.Core;

namespace PgRaft.Consensus.Replication;

internal sealed partial class MemberLink
{
    private CancellationTokenSource? _snapshotEnds;
    private LogRetention.Hold? _entriesAfterIt;

    private async Task SendSnapshotAsync(long term)
    {
        var ends = CancellationTokenSource.CreateLinkedTokenSource(_closed.Token);
        Interlocked.Exchange(ref _snapshotEnds, ends)?.Cancel();
        long installed;
        try
        {
            await DedicatedThread.SwitchTo();
            installed = await SendNewestSnapshotAsync(term, ends).ConfigureAwait(false);
        }
        catch (PgraftException e) when (StorageErrors.IsShortage(e))
        {
            context.CannotRead(NodeId, e);
            installed = 0;
        }
        catch (PgraftException e) when (e.Code == StatusCode.IoError)
        {
            context.Log.Failed?.Invoke(e);
            return;
        }
        catch (Exception e) when (e is PeerUnavailableException or OperationCanceledException
            or ObjectDisposedException or InvalidDataException)
        {
            NotReached(term);
            return;
        }

        loop.Post(new SnapshotEnded(term, this, installed));
    }

    // Up to which index the member has it; 0 = it refused it, or the file could not be read.
    private async Task<long> SendNewestSnapshotAsync(long term, CancellationTokenSource ends)
    {
        var content = context.Log.OpenSnapshot(out SnapshotInfo snapshot);
        await using (content.ConfigureAwait(false))
        {
            var hold = context.Log.Retention.Keep(snapshot.Index + 1);
            Interlocked.Exchange(ref _entriesAfterIt, hold)?.Dispose();
            peer.Contact.SendingSnapshot = true;
            try
            {
                var sender = new SnapshotSender(
                    peer, context, term, snapshot, content,
                    sentAt =>
                    {
                        // The term may have ended before this transfer began.
                        if (!ReportPart(term, sentAt, isLastNext: false))
                        {
                            ends.Cancel();
                        }
                    });
                var (theirTerm, answer) = await sender.SendAsync(ends.Token).ConfigureAwait(false);
                if (theirTerm > term)
                {
                    loop.Post(new AppendAnswered(term, this, new AppendAnswer(
                        NodeId, 0, theirTerm, AppendOutcome.Held, 0, 0)));
                }

                if (theirTerm > term || answer == SnapshotAnswer.Refused)
                {
                    return 0;
                }

                return snapshot.Index;
            }
            catch (PgraftException e)
                when (e.Code == StatusCode.IoError && !StorageErrors.IsShortage(e))
            {
                // What it holds is still in memory.
                context.SnapshotIsUnreadable(snapshot.Index, e);
                return 0;
            }
            finally
            {
                peer.Contact.SendingSnapshot = false;
                if (loop.View.WonTerm != term)
                {
                    hold.Dispose();
                }
            }
        }
    }

    private void EndSnapshot() => Interlocked.Exchange(ref _snapshotEnds, null)?.Cancel();

    // The entries that follow the snapshot may go.
    private void NeedsNoEntries() => Interlocked.Exchange(ref _entriesAfterIt, null)?.Dispose();
}

// The host of one node, as far as a power failure is concerned: its processes, its cable and its
// disks. Data and the member's files are on one disk, and WAL may have a second.
//
// As a control, each power failure finds a file on each disk that was written and not flushed. If
// those survive, the failures prove nothing.
//
// Threading: one task. Failure: a step that fails throws, as does a disk that loses a flushed file.
using PgRaft.Chaos.Network;
using PgRaft.Harness;

namespace PgRaft.Chaos.Database;

internal sealed class PoweredHost
{
    private const int DataMegabytes = 2048;
    private const int WalMegabytes = 600;

    private readonly NodeNetwork _network;
    private readonly int _slot;
    private readonly string _namespace;
    private readonly LoopDisk[] _disks;
    private string _control = "";
    private bool _hasFlushedControl;

    private PoweredHost(NodeNetwork network, int slot, string name, LoopDisk[] disks) =>
        (_network, _slot, _namespace, _disks) = (network, slot, name, disks);

    public ServerPlace Place => _network.PlaceOf(_slot) with { Volume = _disks[0].Path };

    /// <summary>Null = the WAL is in the data directory.</summary>
    public SmallDisk? WalDisk => _disks is [_, var wal] ? SmallDisk.On(wal) : null;

    public string FileSystems => string.Join('+', _disks.Select(disk => disk.FileSystem));

    public IReadOnlyList<LoopDisk> Disks => _disks;

    /// <summary>How many unflushed files its power failures have found.</summary>
    public int Controls { get; private set; }

    public int LostControls { get; private set; }

    public IEnumerable<int> Processes => ServerProcesses.InNetwork(_namespace);

    /// <summary>Makes its disks, or says why it cannot. The kinds of file system alternate.
    /// </summary>
    public static async Task<(PoweredHost? Host, string Reason)> TryCreateAsync(
        NodeNetwork network, int slot, bool hasWalDisk)
    {
        List<LoopDisk> disks = [];
        int[] sizes = hasWalDisk ? [DataMegabytes, WalMegabytes] : [DataMegabytes];
        foreach (int megabytes in sizes)
        {
            bool prefersXfs = ((slot / 2) + disks.Count) % 2 == 1;
            var (disk, reason) = await LoopDisk.TryCreateAsync(megabytes, prefersXfs);
            if (disk is null)
            {
                disks.ForEach(made => made.Dispose());
                return (null, reason);
            }

            disks.Add(disk);
        }

        string name = await network.NamespaceOfAsync(slot);
        return (new PoweredHost(network, slot, name, [.. disks]), "");
    }

    /// <summary>For what the run itself has written, whose loss would be no fault of pgraft.
    /// </summary>
    public Task FlushAsync() => Task.WhenAll(_disks.Select(disk => disk.FlushAsync()));

    /// <summary>Cuts the power of these hosts at one moment.</summary>
    /// <param name="hosts">They must have power.</param>
    /// <param name="commitsJournal">Another file is flushed first, as by another program. That
    /// makes all names durable, but not what is in their files.</param>
    public static async Task CutAsync(IReadOnlyList<PoweredHost> hosts, bool commitsJournal)
    {
        // First, so that no process meets a disk that fails, and tells the others of it.
        HashSet<int> frozen = [];
        var processes = hosts.SelectMany(host => host.Processes);
        while (processes.Where(frozen.Add).ToArray() is [_, ..] found)
        {
            Array.ForEach(found, ServerProcesses.Freeze);
        }

        foreach (var host in hosts)
        {
            host.ShutDownDisks(commitsJournal);
        }

        // Without the cable, the kernel cannot tell the peers that the connections have ended.
        await Task.WhenAll(hosts.Select(host => host._network.ConnectAsync(host._slot, false)));
        await Poll.UntilAsync("the processes of hosts without power have ended", () =>
        {
            int[] left = [.. hosts.SelectMany(host => host.Processes)];
            Array.ForEach(left, ServerProcesses.Kill);
            frozen.UnionWith(left);
            return !frozen.Any(ServerProcesses.Exists);
        });
    }

    /// <summary>Gives it its power back. Nothing is started.</summary>
    public async Task PowerOnAsync()
    {
        foreach (var disk in _disks)
        {
            await disk.RemountAsync();
            Controls++;
            LostControls += TakeControl(disk, "unflushed") ? 0 : 1;
            if (_hasFlushedControl && !TakeControl(disk, "flushed"))
            {
                throw new InvalidOperationException($"{disk.Path} has lost a flushed file");
            }
        }

        await _network.ConnectAsync(_slot, true);
    }

    private void ShutDownDisks(bool commitsJournal)
    {
        (_control, _hasFlushedControl) = (Guid.NewGuid().ToString(), commitsJournal);
        foreach (var disk in _disks)
        {
            WriteControl(disk, "unflushed", flushes: false);
            if (commitsJournal)
            {
                WriteControl(disk, "flushed", flushes: true);
            }

            disk.ShutDown();
        }
    }

    private void WriteControl(LoopDisk disk, string kind, bool flushes)
    {
        using var file = new FileStream(PathOf(disk, kind), FileMode.CreateNew);
        file.Write(System.Text.Encoding.ASCII.GetBytes(_control));
        file.Flush(flushes);
    }

    // Whether it has survived.
    private bool TakeControl(LoopDisk disk, string kind)
    {
        string path = PathOf(disk, kind);
        bool hasSurvived = File.Exists(path) && File.ReadAllText(path) == _control;
        File.Delete(path);
        return hasSurvived;
    }

    private string PathOf(LoopDisk disk, string kind) => $"{disk.Path}/{kind}-{_control}";
}

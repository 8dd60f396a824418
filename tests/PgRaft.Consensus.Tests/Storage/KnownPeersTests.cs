// Who was met, and by which data_dir, kept in a file.
using PgRaft.Consensus.Membership;
using PgRaft.Core;
using Xunit;

namespace PgRaft.Consensus.Tests.Storage;

public sealed class KnownPeersTests
{
    private const string Directory = "/data";
    private const long Founding = 7;
    private static readonly Guid First = new("11111111-0000-0000-0000-000000000001");
    private static readonly Guid Second = new("22222222-0000-0000-0000-000000000002");

    [Fact]
    public void The_first_data_dir_counts_and_survives_a_power_failure()
    {
        var disk = new SimulatedDisk();
        var met = KnownPeers.Open(disk, Directory);
        Assert.True(met.Register(3, First, Founding));
        Assert.False(met.Register(3, Second, Founding));
        Assert.True(met.Register(4, Second, Founding));

        met.Save();

        disk.PowerOff();
        var found = KnownPeers.Open(disk.Reboot(Survival.Nothing, new Random(1)), Directory);
        Assert.Equal(First, found.DataDirOf(3, Founding));
        Assert.Equal(Second, found.DataDirOf(4, Founding));
        Assert.Equal(Guid.Empty, found.DataDirOf(5, Founding));
        Assert.Equal(Guid.Empty, found.DataDirOf(3, Founding + 1));
    }

    [Fact]
    public void Another_founding_meets_everybody_anew()
    {
        var met = KnownPeers.Open(new SimulatedDisk(), Directory);
        Assert.True(met.Register(3, First, Founding));

        Assert.True(met.Register(3, Second, Founding + 1));

        Assert.Equal(Second, met.DataDirOf(3, Founding + 1));
        Assert.Equal(Guid.Empty, met.DataDirOf(3, Founding));
    }

    [Fact]
    public void Who_belongs_to_no_founding_or_says_nothing_is_not_met()
    {
        var met = KnownPeers.Open(new SimulatedDisk(), Directory);

        Assert.False(met.Register(3, First, 0));
        Assert.False(met.Register(3, Guid.Empty, Founding));

        Assert.Equal(Guid.Empty, met.DataDirOf(3, 0));
    }

    // Hellos come from anybody who reaches the port.
    [Fact]
    public void They_are_limited()
    {
        var disk = new SimulatedDisk();
        var met = KnownPeers.Open(disk, Directory);
        int count = Enumerable.Range(1, 65535).Count(id => met.Register(id, First, Founding));

        Assert.Equal(1024, count);
        met.Save();
        Assert.Equal(First, KnownPeers.Open(disk, Directory).DataDirOf(1024, Founding));
    }

    [Theory]
    [InlineData(0)]
    [InlineData(9)]
    [InlineData(20)]
    public void A_damaged_file_is_refused_by_name(int offset)
    {
        var disk = new SimulatedDisk();
        var met = KnownPeers.Open(disk, Directory);
        met.Register(3, First, Founding);
        met.Save();
        disk.Flip($"{Directory}/acquaintances", offset);

        var error = Assert.Throws<PgraftException>(() => KnownPeers.Open(disk, Directory));

        Assert.Contains($"{Directory}/acquaintances", error.Message, StringComparison.Ordinal);
    }
}

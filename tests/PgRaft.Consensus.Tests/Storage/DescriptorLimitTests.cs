// What the runtime says when the process has no descriptor left: by that a shortage is told from a
// file that is gone or a disk that fails.
//
// Threading: the limit is the process's, so the test runs by itself; for as long as one file is
// being opened nobody else can open any. Failure: asserts.
using System.Runtime.InteropServices;
using PgRaft.Consensus.Storage;
using PgRaft.Consensus.Tests.Faults;
using PgRaft.Core;
using Xunit;

namespace PgRaft.Consensus.Tests.Storage;

[Collection(FaultCollection.Name)]
public sealed class DescriptorLimitTests
{
    private const int OpenFiles = 7;

    [Fact]
    public void Without_a_descriptor_opening_is_a_shortage_and_without_a_file_it_is_none()
    {
        using var directory = new TemporaryDirectory();
        string path = directory["file"];
        PhysicalIo.Instance.Create(path).Dispose();

        // Before the limit: whatever the error takes is loaded then.
        var missing = Opening(directory["missing"]);
        Assert.Equal(0, getrlimit(OpenFiles, out var before));
        var without = before with { Now = 3 };
        Assert.Equal(0, setrlimit(OpenFiles, ref without));
        var error = Opening(path);
        Assert.Equal(0, setrlimit(OpenFiles, ref before));

        Assert.NotNull(error);
        Assert.True(StorageErrors.IsShortage(error), $"{error}");
        Assert.NotNull(missing);
        Assert.False(StorageErrors.IsShortage(missing));
        Assert.False(StorageErrors.IsShortage(StorageErrors.Again(error)));
        PhysicalIo.Instance.OpenRead(path).Dispose();
    }

    private static PgraftException? Opening(string path)
    {
        try
        {
            PhysicalIo.Instance.OpenRead(path).Dispose();
            return null;
        }
        catch (PgraftException e)
        {
            return e;
        }
    }

#pragma warning disable IDE1006, SYSLIB1054, CA5392 // C names; generated code is unsafe
    [DllImport("libc")]
    private static extern int getrlimit(int resource, out Limit limit);

    [DllImport("libc")]
    private static extern int setrlimit(int resource, ref Limit limit);
#pragma warning restore IDE1006, SYSLIB1054, CA5392

    [StructLayout(LayoutKind.Sequential)]
    private record struct Limit(ulong Now, ulong Most);
}

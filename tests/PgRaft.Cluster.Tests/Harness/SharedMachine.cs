// Where the tests of this program run side by side, their loads leave processor time to one
// another. A test that measures runs alone, under the full load.
//
// Threading: once, before any test. Failure: none.

using System.Runtime.CompilerServices;

namespace PgRaft.Cluster.Tests.Harness;

internal static class SharedMachine
{
    [ModuleInitializer]
    internal static void Share() => InsertLoad.RestsBetweenFaults =
        Environment.GetEnvironmentVariable("PGRAFT_TIME_LIMITS") == "off";
}

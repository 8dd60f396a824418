// The tests of this program share the processors with one another.
//
// Threading: once, before any test. Failure: none.

using System.Runtime.CompilerServices;

namespace PgRaft.Cluster.Tests.Harness;

internal static class SharedMachine
{
    [ModuleInitializer]
    internal static void Share() => InsertLoad.RestsBetweenFaults = true;
}

// Where the tests of this program run side by side, their loads leave processor time to one
// another, and their servers have small segments of WAL. A test that measures runs alone, under the
// full load and with segments of the default size.
//
// That size is also kept by the tests that run on every version of PostgreSQL, and by those that
// count on it, which have the trait Segments=default.
//
// Threading: once, before any test. Failure: none.

using System.Runtime.CompilerServices;

namespace PgRaft.Cluster.Tests.Harness;

internal static class SharedMachine
{
    [ModuleInitializer]
    internal static void Share()
    {
        InsertLoad.RestsBetweenFaults = TestRun.SharesMachine;
        DataTemplate.HasSmallSegments = () =>
            TestRun.SharesMachine && !Has("Category", "versions") && !Has("Segments", "default");
    }

    private static bool Has(string trait, string value) =>
        TestContext.Current.Test?.Traits.GetValueOrDefault(trait)?.Contains(value) == true;
}

// Beside other tests, a load goes at full speed only around each step of an upgrade.
//
// Threading: once, before any test. Failure: none.

using System.Runtime.CompilerServices;

namespace PgRaft.Upgrade.Tests;

internal static class SharedMachine
{
    [ModuleInitializer]
    internal static void Share() => InsertLoad.RestsBetweenFaults = TestRun.SharesMachine;
}

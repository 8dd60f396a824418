// What a leader asks for in the cases that matter, as recorded in Scripts/*.txt. The events are
// explained in ReplicatorScript.cs.
//
// To record what it asks for anew, and then read the difference, in the project's folder:
//   PGRAFT_RECORD=$PWD/tests/PgRaft.Consensus.Tests/Replication/Scripts \
//     tests/PgRaft.Consensus.Tests/bin/Release/net11.0/PgRaft.Consensus.Tests \
//     -class '*ReplicatorScriptTests'
// Threading: one script a test. Failure: shows the first difference.
using Xunit;

namespace PgRaft.Consensus.Tests.Replicators;

public sealed class ReplicatorScriptTests
{
    private static readonly string? Recorded = Environment.GetEnvironmentVariable("PGRAFT_RECORD");

    private static readonly string Folder =
        Recorded ?? Path.Combine(AppContext.BaseDirectory, "Replication", "Scripts");

    public static TheoryData<string> Scripts =>
        [.. Directory.GetFiles(Folder, "*.txt").Select(path => Path.GetFileName(path)!).Order()];

    [Theory]
    [MemberData(nameof(Scripts))]
    public void A_leader_asks_for_what_was_recorded(string name)
    {
        string path = Path.Combine(Folder, name);
        string expected = File.ReadAllText(path);

        string actual = ReplicatorScript.Run(expected);

        if (Recorded is not null)
        {
            File.WriteAllText(path, actual);
        }
        else
        {
            Assert.Equal(expected, actual);
        }
    }
}

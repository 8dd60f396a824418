// How a standby connects to its primary.
using PgRaft.Server.Database;

using Xunit;

namespace PgRaft.Server.Tests.Database;

public sealed class ConnInfoTests
{
    // Of two values for one parameter libpq takes the last.
    [Theory]
    [InlineData("user=r", "keepalives_idle=5")]
    [InlineData("keepalives_idle=60", "keepalives_idle=60")]
    public void Keepalives_are_short_unless_the_operator_sets_them(string own, string expected)
    {
        string[] words = new DatabaseOptions(ConnInfo: own).ConnInfoOf("h", 5432, 2, 7).Split(' ');

        Assert.Equal(
            expected, words.Last(w => w.StartsWith("keepalives_idle=", StringComparison.Ordinal)));
    }
}

// The shim's finding on old minor releases, which no server of the other tests has.
using Xunit;

namespace PgRaft.Abi.Tests;

public sealed class MinorReleaseTests
{
    [Fact]
    public void A_release_before_the_first_good_one_of_its_major_version_is_too_old()
    {
        const string Old = "140000 140015 150010 160006 170002";
        const string Good = "140016 150011 150020 160007 170003 180000";

        var (_, found) = CHeader.Run(CHeader.Build("tests/abi/minor_releases.c"), $"{Old} {Good}");

        Assert.Equal(Old, string.Join(' ', found).Trim());
    }
}

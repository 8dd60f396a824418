// What pgraft.settings_check says of the rules and the layout of a managed database.
using PgRaft.Core.Failover;
using PgRaft.Server.Database;
using PgRaft.Server.Requests;
using PgRaft.Server.Tests.Database;

using Xunit;

namespace PgRaft.Server.Tests.Requests;

public sealed class DatabaseFindingsTests
{
    private static readonly FailoverState Old = ScriptedLeader.Running with
    {
        FailoverAfterMs = 3000,
    };

    private static readonly FailoverState New = Old with
    {
        AreStandbysAutomatic = true,
        IsFailoverAfterChosen = true,
    };

    [Fact]
    public void A_cluster_of_the_last_release_keeps_its_rules_and_is_told_of_better_ones()
    {
        Assert.Empty(Of(New, 5));
        Assert.Equal(["failover_after notice"], Of(Old, 3));
        Assert.Equal(["standbys warning", "failover_after notice"], Of(Old, 5));
    }

    [Fact]
    public void Milliseconds_that_were_taken_for_seconds_are_a_warning() =>
        Assert.Equal(["failover_after warning"], Of(New with { FailoverAfterMs = 3_000_000 }, 3));

    [Fact]
    public void Maintenance_is_a_finding_while_it_lasts()
    {
        long soon = DateTimeOffset.UtcNow.AddHours(1).ToUnixTimeMilliseconds();

        Assert.Equal(["maintenance warning"], Of(New with { PausedUntilMs = soon }, 3));
        Assert.Empty(Of(New with { PausedUntilMs = 1000 }, 3));
    }

    [Fact]
    public void A_member_without_a_zone_among_others_is_a_finding_and_a_single_zone_is_none()
    {
        var single = new DatabaseStatus(DatabaseState.Healthy, "", new(1, [], [], [], ["A"]));

        Assert.Equal(["zones warning"], Of(New with { Zones = [new(1, "A")] }, 3));
        Assert.Empty(Of(New, 3, single));
    }

    [Fact]
    public void No_primary_is_critical() =>
        Assert.Equal(["database critical"], Of(New, 3, new(DatabaseState.NoPrimary, "none")));

    private static string[] Of(FailoverState state, int members, DatabaseStatus? status = null)
    {
        var server = new ServerState { SystemId = state.SystemId, Role = ServerRole.Standby };
        var view = new DatabaseView(2, state, server, new() { Status = status }, 0, 0);
        return [.. DatabaseFindings.Of(view, members).Select(f => $"{f.Subject} {f.Severity}")];
    }
}

// The places in which pgraft_node() looks for a server.
using PgRaft.Core.Failover;
using PgRaft.Server.Requests;

using Xunit;

namespace PgRaft.Server.Tests.Requests;

public sealed class AliasTests
{
    [Fact]
    public void The_name_of_a_machine_counts_unless_two_servers_have_it()
    {
        DatabaseRow[] rows =
            [Row(1, "db:5432"), Row(2, "host2:5432"), Row(3, "DB:5433"), Row(4, null)];

        var added = Assert.Single(DatabaseRequests.WithAliases(rows).Skip(rows.Length));

        Assert.Equal((2, "host2:5432"), (added.NodeId, added.Address));
    }

    private static DatabaseRow Row(int id, string? alias) =>
        new(id, "standby", null, null, null, null, $"10.0.0.{id}:5432", null) { Alias = alias };
}

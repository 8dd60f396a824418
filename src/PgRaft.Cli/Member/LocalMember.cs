// What this member is, and the settings that follow from it.
// Threading: immutable. Failure: CommandException.
using System.Text.Json.Serialization;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Member;

/// <summary>The three files are supplied by the user. They are null if pgraft makes its
/// own.</summary>
internal sealed record LocalMember(
    int NodeId, string Address, int Port, int RaftPort, string? Zone, string? AuthorityFile,
    string? CertificateFile, string? KeyFile)
{
    private const int UsualRaftPort = 7001;

    /// <summary>The value of pgraft.replica_of, or null if this is not a read replica.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public string? ReplicaOf { get; init; }

    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public long? DelayMs { get; init; }

    public bool IsReplica => ReplicaOf is not null;

    public Endpoint Server => new(Address, Port);

    /// <param name="options">What the user has chosen.</param>
    /// <param name="address">This host's address.</param>
    /// <param name="port">PostgreSQL's port.</param>
    /// <param name="freedPort">The Raft port of a local member that is about to stop.</param>
    /// <param name="formerPort">The Raft port that it had, which a firewall may rely on.</param>
    public static LocalMember Plan(
        SetupOptions options, string address, int port, int? freedPort = null,
        int? formerPort = null)
    {
        var own = Network.RequireOwn(address);
        int raftPort = Network.ChoosePort(
            options.RaftPort, formerPort ?? UsualRaftPort, "--raft-port",
            p => p != port && (p == freedPort || Network.CanBind(own, p)));
        return new(
            0, address, port, raftPort, options.Zone, options.AuthorityFile,
            options.CertificateFile, options.KeyFile);
    }

    /// <summary>Adds this member's address to a value of listen_addresses, unless that covers it
    /// already.</summary>
    public string AddTo(string addresses)
    {
        string[] list = addresses.Split(
            ',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);
        string any = Address.Contains(':') ? "::" : "0.0.0.0";
        return list.Any(a => a == "*" || a == Address || a == any
            || (a, Address) is ("localhost", "127.0.0.1"))
            ? addresses
            : string.Join(',', [.. list, Address]);
    }

    /// <param name="server">It gives the paths of the files.</param>
    /// <param name="cluster">The cluster's name.</param>
    /// <param name="hasTls">Whether PostgreSQL has a certificate of its own.</param>
    public OrderedDictionary<string, string> Settings(
        LocalServer server, string cluster, bool hasTls)
    {
        string home = server.Home;
        var settings = new OrderedDictionary<string, string>
        {
            ["pgraft.cluster_id"] = cluster,
            ["pgraft.node_id"] = $"{NodeId}",
            ["pgraft.address"] = Address,
            ["pgraft.port"] = $"{RaftPort}",
            ["pgraft.zone"] = Zone ?? "",
            ["pgraft.data_dir"] = server.RaftDirectory,
            ["pgraft.manage_replication"] = "on",
            ["pgraft.replication_conninfo"] = ReplicationLogin.ConnInfo(server.PasswordFile),
            ["pgraft.auth_enabled"] = "on",
            ["pgraft.cluster_secret_file"] = $"{home}/{Secrets.Secret}",
            ["pgraft.tls_enabled"] = "on",
            ["pgraft.tls_cert_file"] = CertificateFile ?? $"{home}/{Secrets.Certificate}",
            ["pgraft.tls_key_file"] = KeyFile ?? $"{home}/{Secrets.Key}",
            ["pgraft.tls_ca_file"] = AuthorityFile ?? $"{home}/{Secrets.Authority}",
            ["pgraft.tls_ca_key_file"] = KeyFile is null ? $"{home}/{Secrets.AuthorityKey}" : "",
        };
        if (ReplicaOf is not null)
        {
            settings["pgraft.replica_of"] = ReplicaOf;
            settings["recovery_min_apply_delay"] = $"{DelayMs ?? 0}ms";
        }

        if (!hasTls)
        {
            settings["ssl"] = "on";
            settings["ssl_cert_file"] = settings["pgraft.tls_cert_file"];
            settings["ssl_key_file"] = settings["pgraft.tls_key_file"];
        }

        return settings;
    }
}

// Why a member cannot listen for its peers, and which setting or service to look at. The worker is
// started again by itself, so what mends without a change of settings needs none.
// Threading: pure. Failure: none.
using System.Net;
using System.Net.Sockets;
using PgRaft.Core;

namespace PgRaft.Consensus.Transport;

/// <summary>Describes failures to listen.</summary>
internal static class ListenErrors
{
    /// <summary>The name to listen on has no address.</summary>
    public static PgraftException NotFound(string host, SocketException e) => new(
        StatusCode.IoError, $"cannot listen on \"{host}\": its address was not found",
        $"{e.Message}.",
        "It is looked up again at each start of the worker. Check the name server and /etc/hosts, "
        + "or the name in pgraft.listen_address, or in pgraft.address if that is empty.", e);

    /// <summary>The system refuses an address or its port.</summary>
    public static PgraftException NotBound(IPEndPoint place, SocketException e)
    {
        var (reason, hint) = e.SocketErrorCode switch
        {
            SocketError.AddressAlreadyInUse => (
                "the port is in use",
                "Another program or another member uses it. Stop that one, or choose another "
                    + "port."),
            SocketError.AddressNotAvailable => (
                "it is not an address of this machine",
                "Set pgraft.address to this host's own address: it may have been copied from "
                + "another member. If the others reach it by an address that it does not have, set "
                + "pgraft.listen_address to one that it has, or to *."),
            SocketError.AccessDenied => (
                "permission denied",
                "Ports below 1024 need a privilege. Choose a higher one."),
            _ => (e.Message, "Check pgraft.listen_address and the port."),
        };
        return new PgraftException(
            StatusCode.IoError, $"cannot listen on {place}: {reason}", null, hint, e);
    }
}

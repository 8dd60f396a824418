// Hosts for a test; one that cannot have them is skipped and says why.
//
// Threading: no state. Failure: as HostNetwork.

namespace PgRaft.Cluster.Tests.Support;

internal static class Hosts
{
    extension(HostNetwork network)
    {
        /// <summary>See <see cref="HostNetwork.TryCreateAsync"/>.</summary>
        public static async Task<HostNetwork> CreateAsync(int hosts, string? subnet = null)
        {
            var (made, reason) = await HostNetwork.TryCreateAsync(hosts, subnet);
            Assert.SkipWhen(made is null, reason);
            return made!;
        }

        /// <summary>A text of the manual, whose hosts are 10.0.1.11 and following, with the
        /// addresses of these.</summary>
        public string WithAddresses(string text)
        {
            text = text.Replace("10.0.1.0/24", $"{network.Subnet}0/24", StringComparison.Ordinal);
            return Enumerable.Range(1, network.Count).Aggregate(
                text,
                (result, host) => result.Replace(
                    FormattableString.Invariant($"10.0.1.{host + 10}"),
                    network.PlaceOf(host).Address, StringComparison.Ordinal));
        }
    }
}

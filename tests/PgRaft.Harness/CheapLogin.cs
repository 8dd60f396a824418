// Members log in to each other's servers all the time, and libpq spends most of each login on the
// 4096 rounds in which SCRAM hashes the password. The server says how many rounds there are, so a
// test cluster gets a verifier of the same password with a single one. The program's own tests
// keep the verifier that it has made.
//
// Threading: no state. Failure: Npgsql's exceptions go to the caller.
using System.Security.Cryptography;
using System.Text;

namespace PgRaft.Harness;

internal static class CheapLogin
{
    private const string Role = "pgraft_replicator";
    private const int Rounds = 1;

    /// <summary>Replaces the verifier on a primary that "pgraft init" has set up.</summary>
    public static async Task SetAsync(TestServer primary)
    {
        string password = (await File.ReadAllLinesAsync($"{primary.MemberDirectory}/pgpass"))
            .Select(line => line.Split(':', 5)).First(fields => fields is [_, _, _, Role, _])[4];
        string change = $"ALTER ROLE {Role} PASSWORD '{VerifierOf(password)}'";
        await Poll.UntilAsync("the verifier is replaced", async () =>
        {
            await primary.ExecuteAsync(change);
            return true;
        });
    }

    // As in RFC 5803.
    private static string VerifierOf(string password)
    {
        byte[] salt = RandomNumberGenerator.GetBytes(16);
        byte[] salted = Rfc2898DeriveBytes.Pbkdf2(
            Encoding.UTF8.GetBytes(password), salt, Rounds, HashAlgorithmName.SHA256,
            SHA256.HashSizeInBytes);
        byte[] storedKey = SHA256.HashData(HMACSHA256.HashData(salted, "Client Key"u8));
        byte[] serverKey = HMACSHA256.HashData(salted, "Server Key"u8);
        return $"SCRAM-SHA-256${Rounds}:{Convert.ToBase64String(salt)}"
            + $"${Convert.ToBase64String(storedKey)}:{Convert.ToBase64String(serverKey)}";
    }
}

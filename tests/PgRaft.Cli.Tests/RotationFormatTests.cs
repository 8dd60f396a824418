// What pgraft rotate stores and sends (formats.md), without servers.
using System.Security.Cryptography;
using System.Text.Json;
using PgRaft.Cli.Client;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Tests;

public sealed class RotationFormatTests
{
    [Fact]
    public void The_record_of_a_rotation_opens_and_is_written_the_same()
    {
        string golden =
            File.ReadAllText($"{TestRun.Top}/tests/PgRaft.Cli.Tests/golden/rotation.json");

        var secrets = JsonSerializer.Deserialize(golden, RotationJson.Default.NewSecrets)!;

        Assert.Equal(RotationStage.Closed, secrets.Stage);
        Assert.Equal(
            golden.TrimEnd(), JsonSerializer.Serialize(secrets, RotationJson.Default.NewSecrets));
    }

    [Fact]
    public void Only_its_receiver_opens_an_envelope_and_only_as_it_was_sent()
    {
        using var receiver = Envelope.NewKey();
        using var other = Envelope.NewKey();
        string envelope = Envelope.Seal([1, 2, 3], Envelope.PublicPartOf(receiver));
        byte[] changed = Convert.FromBase64String(envelope);
        changed[^1] ^= 1;

        Assert.Equal([1, 2, 3], Envelope.Open(envelope, receiver));
        Assert.ThrowsAny<CryptographicException>(() => Envelope.Open(envelope, other));
        Assert.ThrowsAny<CryptographicException>(
            () => Envelope.Open(Convert.ToBase64String(changed), receiver));
        Assert.Throws<FormatException>(
            () => Envelope.Open(Convert.ToBase64String(changed[..100]), receiver));
    }
}

// One host's part of a rotation: it replaces the files of its secrets, a stage at a time, and has
// its node read them. A server does this for pgraft.rotate(), and a witness for its own command.
//
// The files are written in an order in which the node can start between any two. The member's own
// key stays, because no other host has ever had it.
// Threading: one process, by a lock. Failure: CommandException or IOException; a stage is recorded
// after its work, which can be repeated.
using System.Security.Cryptography;
using System.Text.Json;
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;
using PgRaft.Consensus.Transport.Security;

namespace PgRaft.Cli.Jobs;

internal sealed class RotatingHost(LocalServer host, Output output)
{
    public const string Task = "rotate";

    private const int Hangup = 1;

    private static readonly TimeSpan ReloadLimit = TimeSpan.FromSeconds(30);

    /// <summary>The rotation that this host has not finished, or null if there is none.</summary>
    public NewSecrets? Pending => Files.TryRead(RecordFile) is { } text
        ? JsonSerializer.Deserialize(text, RotationJson.Default.NewSecrets)
        : null;

    public string Secret => Files.Read(SecretFile);

    private string Directory => $"{host.Home}/{MemberFiles.Rotation}";

    private string RecordFile => $"{Directory}/secrets.json";

    private string SecretFile => $"{host.Home}/{Secrets.Secret}";

    private string AuthorityFile => $"{host.Home}/{Secrets.Authority}";

    /// <summary>Carries out a request of pgraft.rotate(), and returns the answer.</summary>
    /// <param name="request">An envelope with the secrets and the stage to reach. If it is empty,
    /// this host only reports its state.</param>
    public string Answer(string request)
    {
        using var exclusive = Lock();
        using var key = OpenKey();
        string? problem = null;
        try
        {
            if (!string.IsNullOrWhiteSpace(request))
            {
                Reach(JsonSerializer.Deserialize(
                    Envelope.Open(request, key), RotationJson.Default.NewSecrets)!);
            }
        }
        catch (Exception e) when (e is CommandException or IOException or CryptographicException
            or FormatException or JsonException)
        {
            problem = e.Message;
        }

        var pending = Pending;
        var state = new RotationState(
            Envelope.PublicPartOf(key), NewSecrets.IdOf(Secret), pending?.Id,
            pending?.Stage ?? RotationStage.Drafted, pending?.Witnesses ?? [], problem);
        return JsonSerializer.Serialize(state, RotationJson.Default.RotationState);
    }

    /// <summary>Does the work of all stages up to that of the argument.</summary>
    public void Advance(NewSecrets wanted)
    {
        using var exclusive = Lock();
        Reach(wanted);
    }

    /// <summary>Stores whichever of the two passwords the primary takes. Until all servers have
    /// replayed the change, a failover may lead to a primary with either, and may end the command
    /// with its host. So each server does this for itself.</summary>
    public void FollowPassword()
    {
        if (Pending is { Stage: RotationStage.Prepared } pending
            && new ClusterAccess(host, output) is var cluster
            && PrimaryPassword.Find(cluster, pending) is { } login && login != cluster.Login)
        {
            using var exclusive = Lock();
            if (Pending is { Stage: RotationStage.Prepared } still && still.Id == pending.Id)
            {
                Store(login);
            }
        }
    }

    /// <summary>Forgets a rotation that is only drafted. That is safe, because no other host has
    /// got its secrets.</summary>
    public void DropDraft()
    {
        using var exclusive = Lock();
        if (Pending is { Stage: RotationStage.Drafted })
        {
            Files.Delete(RecordFile);
        }
    }

    private void Reach(NewSecrets wanted)
    {
        var pending = Pending;
        if (pending is null && Secret == wanted.Secret)
        {
            return;
        }

        if (pending?.Secret != wanted.Secret)
        {
            pending = pending?.Stage > RotationStage.Drafted
                ? throw new CommandException(ExitCode.Refused, "another rotation has not finished")
                : Save(wanted with { Stage = RotationStage.Drafted });
        }

        if (wanted.Witnesses.Except(pending.Witnesses).Any())
        {
            pending = Save(
                pending with { Witnesses = [.. pending.Witnesses.Union(wanted.Witnesses)] });
        }

        while (pending.Stage < wanted.Stage)
        {
            pending = pending with { Stage = pending.Stage + 1 };
            Work(pending);
            Save(pending);
        }
    }

    private void Work(NewSecrets secrets)
    {
        switch (secrets.Stage)
        {
            case RotationStage.Prepared:
                Files.WritePrivate(SecretFile + SecretSuffix.Old, Secret);
                Files.WritePrivate(SecretFile + SecretSuffix.New, secrets.Secret);
                ChangeAuthorities(secrets, (old, next) => old + next);
                Reload();
                break;
            case RotationStage.HasPassword when !host.HasNoServer:
                Store(new(secrets.Password));
                break;
            case RotationStage.Switched:
                SwitchCertificate(secrets);
                Files.Write(SecretFile, secrets.Secret);
                Reload();
                break;
            case RotationStage.Finished:
                ChangeAuthorities(secrets, (_, next) => next);
                Files.Delete(SecretFile + SecretSuffix.Old);
                Files.Delete(SecretFile + SecretSuffix.New);
                Reload();
                break;
            default:
                break;
        }
    }

    private void Store(ReplicationLogin login) => Files.Edit(host.PasswordFile, text =>
        login.PasswordLine
        + string.Join('\n', text.Split('\n').Where(line => ReplicationLogin.Parse(line) is null)));

    // The authority that signs is the first in its file.
    private void SwitchCertificate(NewSecrets secrets)
    {
        if (secrets.AuthorityKey is { } key)
        {
            ChangeAuthorities(secrets, (old, next) => next + old);
            Files.Write($"{host.Home}/{Secrets.AuthorityKey}", key);
            new Secrets(host).SignAgain();
        }
    }

    private void ChangeAuthorities(NewSecrets secrets, Func<string, string, string> combine)
    {
        if (secrets.Authority is { } next)
        {
            Files.Edit(AuthorityFile, text => combine($"{text.Replace(next, "").Trim()}\n", next));
        }
    }

    // Has the node read the files again. A node that is down reads them when it starts. One that is
    // starting misses the signal, so the signal is repeated.
    private void Reload()
    {
        string request = SecretFile + SecretSuffix.Reload;
        Files.WritePrivate(request, "");
        long signalMs = 0;
        Wait.For(output, ReloadLimit, () =>
        {
            if (!Files.Exists(request) || FindNode() is not { } pid)
            {
                return null;
            }

            if (Environment.TickCount64 >= signalMs)
            {
                signalMs = Environment.TickCount64 + 2000;
                _ = Libc.kill(pid, Hangup);
            }

            return "the node has not read its new files; see its log. It needs release 1.3";
        });
    }

    private int? FindNode() => !host.HasNoServer ? host.Postmaster
        : OwnService.Witness.IsRunning(host)
            && int.TryParse(Files.Read($"{host.Home}/witness.pid"), out int pid) && pid > 0 ? pid
        : null;

    private NewSecrets Save(NewSecrets secrets)
    {
        if (secrets.Stage == RotationStage.Finished)
        {
            Files.Delete(RecordFile);
        }
        else
        {
            Files.WritePrivate(
                RecordFile, JsonSerializer.Serialize(secrets, RotationJson.Default.NewSecrets));
        }

        return secrets;
    }

    private ECDiffieHellman OpenKey()
    {
        var key = Envelope.NewKey();
        if (Files.TryRead($"{Directory}/key") is { } text)
        {
            key.ImportFromPem(text);
        }
        else
        {
            Files.WritePrivate($"{Directory}/key", key.ExportPkcs8PrivateKeyPem());
        }

        return key;
    }

    private FileStream Lock()
    {
        Files.CreateDirectory(Directory);
        return Wait.Get(output, 2 * ReloadLimit, () => FileLock.TryTake($"{Directory}/lock")
            ?? throw new CommandException(ExitCode.Unavailable, "another request is at work"));
    }
}

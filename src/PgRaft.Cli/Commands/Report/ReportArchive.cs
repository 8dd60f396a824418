// The file of a report: a compressed tar archive with one folder. It is the caller's, and private.
// Threading: one thread. Failure: CommandException or IOException; no other file is replaced.
using System.Formats.Tar;
using System.IO.Compression;
using System.Text;
using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Json.Nodes;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Commands;

internal sealed class ReportArchive(string path) : IDisposable
{
    private static readonly JsonSerializerOptions Readable = new()
    {
        WriteIndented = true,
        Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping,
    };

    private readonly int _file = Owner.AsCaller(() => Create(path));

    public void Write(JsonObject files)
    {
        using var bytes = new MemoryStream();
        using (var tar = new TarWriter(new GZipStream(bytes, CompressionLevel.Optimal)))
        {
            foreach (var (name, content) in files)
            {
                string text = content is JsonValue
                    ? Output.Printable((string)content!)
                    : content!.ToJsonString(Readable);
                tar.WriteEntry(new UstarTarEntry(TarEntryType.RegularFile, $"pgraft-report/{name}")
                {
                    DataStream = new MemoryStream(Encoding.UTF8.GetBytes($"{text}\n")),
                });
            }
        }

        Libc.WriteAll(_file, bytes.ToArray(), path);
        Libc.Check(Libc.fsync(_file), "write file", path);
    }

    public void Dispose() => _ = Libc.close(_file);

    private static int Create(string path)
    {
        try
        {
            int file = Libc.open(
                RawText.Terminated(path), Libc.WriteOnly | Libc.CreateNew | Libc.CloseOnExec,
                Files.OwnerOnly);
            Libc.Check(file, "create file", path);
            if (uint.TryParse(Environment.GetEnvironmentVariable("SUDO_UID"), out uint user))
            {
                // Only root can give the file away. Any other user keeps it.
                _ = Libc.fchown(file, user, uint.MaxValue);
            }

            return file;
        }
        catch (IOException e)
        {
            throw new CommandException(
                ExitCode.Failed, e.Message,
                "Name a new file with --output, in a directory that you may write to.");
        }
    }
}

// Gives back the pages of the program and its libraries that a process has read. They are two
// thirds of a witness's resident memory, and most were needed only once: to parse the command line,
// load certificates, or make a TLS handshake. A page that is needed again comes back from the
// kernel's cache.
//
// Why it is hard: a mapping that is read-only now may have been written when it was loaded, and
// would lose those changes. The kernel counts such pages as anonymous.
// Threading: any thread, while all others keep running. Failure: the pages stay.
using System.Globalization;
using System.Runtime.InteropServices;

namespace PgRaft.Cli.Services;

internal static class MappedFiles
{
    private const int DontNeed = 4;

    public static void GiveBack()
    {
        try
        {
            // A library that is unloaded meanwhile could have its addresses reused for data. But
            // .NET unloads no library, and mappings of other files are not touched.
            foreach (var (start, end) in Unchanged(File.ReadLines("/proc/self/smaps")))
            {
                _ = madvise(start, end - start, DontNeed);
            }
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // There is no /proc.
        }
    }

    /// <summary>Returns the mappings of code files whose pages are all identical to the
    /// file's.</summary>
    public static List<(nuint Start, nuint End)> Unchanged(IEnumerable<string> smaps)
    {
        List<(string File, string Range)> unchanged = [];
        HashSet<string> code = [];
        string[] mapping = [];
        foreach (string line in smaps)
        {
            if (char.IsAsciiHexDigitLower(line[0]))
            {
                mapping = line.Split(' ', 6, StringSplitOptions.TrimEntries);
            }
            else if (line.StartsWith("Anonymous:", StringComparison.Ordinal)
                && line.EndsWith(" 0 kB", StringComparison.Ordinal)
                && mapping is [var range, "r--p" or "r-xp", _, _, not "0", var file])
            {
                unchanged.Add((file, range));
                if (mapping[1] == "r-xp")
                {
                    code.Add(file);
                }
            }
        }

        return [.. unchanged.Where(m => code.Contains(m.File)).Select(m => m.Range.Split('-'))
            .Select(ends => (Address(ends[0]), Address(ends[1])))];
    }

    private static nuint Address(string hex) =>
        nuint.Parse(hex, NumberStyles.HexNumber, CultureInfo.InvariantCulture);

    [DllImport("libc")]
    private static extern int madvise(nuint start, nuint bytes, int advice);
}

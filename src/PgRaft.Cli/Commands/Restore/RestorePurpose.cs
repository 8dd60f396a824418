// What a restore is for, as its options say. An option that would have no effect is refused, or
// gets a warning if release 1.3 has accepted it.
// Threading: stateless. Failure: CommandException.
using System.CommandLine;
using static PgRaft.Cli.Member.BackupOptions;
using static PgRaft.Cli.Member.Options;

namespace PgRaft.Cli.Commands;

internal enum RestorePurpose
{
    /// <summary>The repository shows whether the cluster is gone (RepositoryWatch.cs).</summary>
    Unsaid,
    TakeOver,
    Separate,
    Copy,
}

internal static class RestorePurposes
{
    private static readonly Option[] OfCluster =
        [Port, Address, Zone, RaftPort, CertificateFile, KeyFile, Allow, AuthorityFile];

    public static RestorePurpose Of(ParseResult given, Output output)
    {
        RestorePurpose Without(RestorePurpose purpose, string hint, params Option[] unfit) =>
            Array.Find(unfit, each => given.GetResult(each) is { Implicit: false }) is { } option
                ? throw new CommandException(
                    ExitCode.Usage, $"{option.Name} does not apply to this restore", hint)
                : purpose;

        foreach (var option in OfCluster.Where(
            each => given.GetValue(AsCopy) && given.GetResult(each) is { Implicit: false }))
        {
            output.Step("Warning", $"{option.Name} is ignored, because a copy has only a socket");
        }

        return given.GetValue(AsCopy)
                ? Without(
                    RestorePurpose.Copy,
                    "A copy has only a socket in its directory. For a server that other hosts "
                        + "reach, give --separate instead of --copy.",
                    Separate, TakeOver, Name)
            : given.GetValue(Separate)
                ? Without(RestorePurpose.Separate, "Give --separate or --take-over.", TakeOver)
            : Without(
                given.GetValue(TakeOver) ? RestorePurpose.TakeOver : RestorePurpose.Unsaid,
                "Only a second cluster gets another name. Give --separate for that.", Name);
    }
}

// What a restore is for, as its options say. An option that would have no effect is refused.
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
    [
        Separate, TakeOver, Name, Port, Address, Zone, RaftPort, CertificateFile, KeyFile, Allow,
        AuthorityFile,
    ];

    public static RestorePurpose Of(ParseResult given)
    {
        RestorePurpose Without(RestorePurpose purpose, string hint, params Option[] unfit) =>
            Array.Find(unfit, each => given.GetResult(each) is { Implicit: false }) is { } option
                ? throw new CommandException(
                    ExitCode.Usage, $"{option.Name} does not apply to this restore", hint)
                : purpose;

        return given.GetValue(AsCopy)
                ? Without(
                    RestorePurpose.Copy,
                    "A copy has only a socket in its directory. For a server that other hosts "
                        + "reach, give --separate instead of --copy.",
                    OfCluster)
            : given.GetValue(Separate)
                ? Without(RestorePurpose.Separate, "Give --separate or --take-over.", TakeOver)
            : Without(
                given.GetValue(TakeOver) ? RestorePurpose.TakeOver : RestorePurpose.Unsaid,
                "Only a second cluster gets another name. Give --separate for that.", Name);
    }
}

// The verb upgrade, with its options; see Verbs.cs.
// Threading: one thread. Failure: CommandException.
using System.CommandLine;
using System.Globalization;
using PgRaft.Cli.Commands;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;
using static PgRaft.Cli.Member.Options;

namespace PgRaft.Cli;

internal sealed partial class Verbs
{
    private static readonly Argument<string> UpgradedHost = new("HOST")
    {
        Description = "On the other hosts: the upgraded primary, as it has printed it.",
        Arity = ArgumentArity.ZeroOrOne,
    };

    private static readonly Option<string> ToMajor = new("--to")
    {
        Description = "On the primary's host: the new major version, such as 17.",
        HelpName = "VERSION",
    };

    private static readonly Option<string> TransferMode = new("--transfer")
    {
        Description = "Link (the default), clone or copy the files. With HOST: only copy.",
        HelpName = "MODE",
    };

    private static readonly Option<bool> StayStrict = new("--stay-strict")
    {
        Description = "With --to: also in the mode strict, where commits wait for a new standby.",
    };

    private static readonly Option<bool> GoBack = new("--back")
    {
        Description = "Begin again from this host's old data. Later commits are lost.",
    };

    private static readonly Option<bool> GiveUp = new("--finish")
    {
        Description = "Give the way back up, and delete this host's old data.",
    };

    /// <summary>The version in what people type: 17, 17.2, pg17 or postgresql-17.</summary>
    internal static int ParseMajor(string text) => int.TryParse(
        text.Trim().TrimStart([.. "PpGgOoSsTtRrEeQqLlVv- "]).Split('.')[0], NumberStyles.None,
        CultureInfo.InvariantCulture, out int major) && major is >= 10 and < 100
        ? major
        : throw new CommandException(
            ExitCode.Usage, $"\"{text}\" is not a major version", "Write it as --to 17.");

    private static UpgradeWish WishOf(ParseResult given, string major) =>
        new(ParseMajor(major), TransferOf(given), given.GetValue(StayStrict), WaitOf(given));

    private static Transfer? TransferOf(ParseResult given) =>
        given.GetValue(TransferMode)?.Trim().ToLowerInvariant() switch
        {
            null => null,
            "link" => Transfer.Link,
            "clone" => Transfer.Clone,
            "copy" => Transfer.Copy,
            var other => throw new CommandException(
                ExitCode.Usage, $"\"{other}\" is no way to transfer files",
                "Give link, clone or copy."),
        };

    private static LocalServer ServerToUpgrade(ParseResult given) =>
        FindMemberAmongServers(given) ?? Member(given);

    // Debian's package of the new version may have added an unused cluster. And for a moment the
    // old and the new cluster both exist, and share the upgrade's directory.
    private static LocalServer? FindMemberAmongServers(ParseResult given) =>
        string.IsNullOrEmpty(
            given.GetValue(DataDirectory) ?? Environment.GetEnvironmentVariable("PGDATA"))
        && ServerFinder.All()
            .Where(s => File.Exists(Journal.PathOf(s)) || Path.Exists(Sides.DirectoryOf(s)))
            .DistinctBy(s => Sides.PlaceOfJournal(s).Data).ToArray() is [var member]
            ? ServerFinder.Find(member.Config)
            : null;

    private Command UpgradeVerb() => Verb(
        "upgrade", "Go to a new major version of PostgreSQL, the primary first; or back.",
        [
            UpgradedHost, ToMajor, CheckOnly, TransferMode, StayStrict, ChangeWait, TokenText,
            TokenFile, GoBack, GiveUp, StallLimit, Yes, OnAllHosts,
        ],
        RunUpgrade,
        "upgrade --to 17 --check", "upgrade --to 17", "upgrade 10.0.1.11 --token TOKEN",
        "upgrade --to 17 --all", "upgrade --back", "upgrade --finish");

    private ExitCode RunUpgrade(ParseResult given)
    {
        var options = SetupOptions.Of(given);
        bool hasOptionOfTo = given.GetValue(StayStrict) || (TransferOf(given) is { } transfer
            && (transfer != Transfer.Copy || given.GetValue(UpgradedHost) is null));
        return (given.GetValue(ToMajor), given.GetValue(UpgradedHost), given.GetValue(GoBack),
            given.GetValue(GiveUp), hasOptionOfTo) switch
        {
            ({ } major, null, false, false, _) when WishOf(given, major) is var wish =>
                WithOthers(
                    FollowTable.Upgrade, given, ServerToUpgrade,
                    (own, server) => given.GetValue(CheckOnly)
                        ? MajorUpgrade.Check(own, server, output, wish)
                        : MajorUpgrade.Run(own, server, output, wish),
                    wish.Major),
            (null, { } host, false, false, false) => Follow(given, options, Endpoint.Parse(host)),
            (null, null, true, false, false) => WithOthers(
                FollowTable.UpgradeBack, given, ServerToUpgrade,
                (own, server) => WayBack.Run(own, server, output)),
            (null, null, false, true, false) => WithOthers(
                FollowTable.UpgradeFinish, given, ServerToUpgrade,
                (own, server) => Finish.Run(own, server, output)),
            _ => throw new CommandException(
                ExitCode.Usage, "upgrade needs one of --to, HOST, --back and --finish",
                "Begin with \"pgraft upgrade --to 17 --check\" on the primary's host. Only --to "
                    + "takes --transfer and --stay-strict, but HOST takes --transfer copy."),
        };
    }

    private ExitCode Follow(ParseResult given, SetupOptions options, Endpoint contact)
    {
        if (contact.Host.All(char.IsAsciiDigit))
        {
            throw new CommandException(
                ExitCode.Usage, $"\"{contact.Host}\" is no host", "A version is given with --to.");
        }

        RequireOneHost(given, "upgrade with HOST");
        var token = JoinToken.Read(given.GetValue(TokenText), given.GetValue(TokenFile));
        string? directory = given.GetValue(DataDirectory);
        return OwnService.Meant(directory) == OwnService.Witness
            ? Follower.RunWitness(
                options, OwnService.Witness.Find(directory), output, contact, token)
            : Follower.Run(
                options, ServerToUpgrade(given), output, contact, token,
                mayLink: TransferOf(given) is null);
    }
}

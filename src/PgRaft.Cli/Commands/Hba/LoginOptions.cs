// The options and arguments of pgraft hba, with their help.
// Threading: one thread. Failure: none.
using System.CommandLine;

namespace PgRaft.Cli.Commands;

internal static class LoginOptions
{
    public static readonly Option<int?> Before = new("--before")
    {
        Description = "The rule that is to follow it. Default: none; the first match counts.",
        HelpName = "NUMBER",
    };

    public static readonly Option<bool> Ident = new("--ident")
    {
        Description = "It is a line of pg_ident.conf.",
    };

    public static readonly Option<string> IdentFile = new("--ident")
    {
        Description = "The new pg_ident.conf.",
        HelpName = "FILE",
    };

    public static readonly Argument<string> HbaFile = new("FILE")
    {
        Description = "The new pg_hba.conf; - is standard input.",
        Arity = ArgumentArity.ZeroOrOne,
    };

    public static readonly Argument<string[]> Rule = new("RULE")
    {
        Description = "One line, as the file would have it.",
        Arity = ArgumentArity.OneOrMore,
    };
}

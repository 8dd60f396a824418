// Takes the settings over from C: copies every string, checks every value.
// Threading: the worker's main thread. Failure: PgraftException, AbiMismatch or BadArgument.
using System.Globalization;

using PgRaft.Consensus;
using PgRaft.Core;
using PgRaft.Server.Hosting;
using PgRaft.Server.Requests;
using PgRaft.Server.Settings;

namespace PgRaft.Native;

internal static unsafe class ConfigReader
{
    public static HostOptions Read(PgraftConfig* config)
    {
        CheckAbi(config);
        var options = ReadSettings(config)
            .ToOptions(CText.Read(config->DataDir), CText.Read(config->Version));
        return options with
        {
            Node = options.Node with { Database = ReadDatabase(config) },
            Debug = config->Debug != 0,
            Build = BuildName.Of(typeof(ConfigReader)),
            Findings = ReadFindings(config),
            DatabaseDirectory = CText.Read(config->DatabaseDir),
            Answers = ReadAnswers(config),
        };
    }

    public static NodeSettings ReadSettings(PgraftConfig* config)
    {
        var given = new Dictionary<string, string>();
        for (int i = 0; i < config->SettingsCount; i++)
        {
            given[CText.Read(config->Settings[i].Name)] = CText.Read(config->Settings[i].Value);
        }

        return new NodeSettings(given);
    }

    public static void CheckAbi(PgraftConfig* config)
    {
        if (config->AbiVersion != Abi.Version || config->StructBytes != sizeof(PgraftConfig))
        {
            throw new PgraftException(
                StatusCode.AbiMismatch,
                "the extension and its core library do not match",
                string.Create(
                    CultureInfo.InvariantCulture,
                    $"The core has ABI version {Abi.Version}, the extension {config->AbiVersion}."),
                "Install both from the same build.");
        }
    }

    private static SharedDatabase? ReadDatabase(PgraftConfig* config) =>
        config->DatabaseNonceBytes <= 0
            ? null
            : new SharedDatabase(
                new Span<byte>(config->DatabaseNonce, (int)config->DatabaseNonceBytes).ToArray(),
                Path.Combine(CText.Read(config->DatabaseDir), "pgraft_authenticates"),
                RecordName: "database");

    private static Finding[] ReadFindings(PgraftConfig* config)
    {
        var findings = new Finding[config->FindingsCount];
        for (int i = 0; i < findings.Length; i++)
        {
            var finding = config->Findings[i];
            findings[i] = new Finding(
                CText.Read(finding.Subject), null, CText.Read(finding.Severity),
                CText.Read(finding.Text), CText.Read(finding.Advice),
                finding.Code is null ? null : CText.Read(finding.Code));
        }

        return findings;
    }

    public static AnswerTimes ReadAnswers(PgraftConfig* config) => new(
        0, 0, config->QuorumSinceUs, config->LiveMembersSinceUs, config->MayActSinceUs);
}

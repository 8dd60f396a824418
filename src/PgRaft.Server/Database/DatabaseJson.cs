// The JSON of members' records, reports and answers: a field that is not known is ignored.
// Threading: any. Failure: JsonException.
using System.Text.Json.Serialization;

using PgRaft.Core.Failover;

namespace PgRaft.Server.Database;

[JsonSourceGenerationOptions(
    PropertyNamingPolicy = JsonKnownNamingPolicy.SnakeCaseLower,
    UseStringEnumConverter = true,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingDefault)]
[JsonSerializable(typeof(MemberRecord))]
[JsonSerializable(typeof(DatabaseReport))]
[JsonSerializable(typeof(DatabaseAnswer))]
[JsonSerializable(typeof(ReplicaAnswer))]
internal sealed partial class DatabaseJson : JsonSerializerContext;

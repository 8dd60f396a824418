// Finds the mistakes in the text of the cluster's file, each with its line, which the serializer's
// own messages do not give in a user's words.
// Threading: one thread. Failure: JsonException, with a line that counts from 0.
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;
using PgRaft.Cli.Commands;

namespace PgRaft.Cli.Services;

internal sealed class WishText(string text, bool isStrict)
{
    private readonly byte[] _bytes = Encoding.UTF8.GetBytes(text);

    /// <summary>The line of each setting, counted from 1.</summary>
    public Dictionary<string, int> Lines { get; } = [];

    public void Check()
    {
        var reader = new Utf8JsonReader(_bytes, new JsonReaderOptions
        {
            AllowTrailingCommas = true,
            CommentHandling = JsonCommentHandling.Skip,
        });
        reader.Read();
        CheckValue(ref reader, typeof(Wishes), "the file");
    }

    private int LineOf(in Utf8JsonReader reader) =>
        _bytes.AsSpan(0, (int)reader.TokenStartIndex).Count((byte)'\n');

    private JsonException Mistake(in Utf8JsonReader reader, string message) =>
        new(message, path: null, LineOf(reader), bytePositionInLine: null);

    private void CheckValue(ref Utf8JsonReader reader, Type type, string name)
    {
        var info = WishJson.Default.GetTypeInfo(type)!;
        switch (info.Kind, reader.TokenType)
        {
            case (JsonTypeInfoKind.Object, JsonTokenType.StartObject):
            case (JsonTypeInfoKind.Dictionary, JsonTokenType.StartObject):
                CheckKeys(ref reader, info, name);
                break;
            case (JsonTypeInfoKind.Enumerable, JsonTokenType.StartArray):
                if (reader.Read() && reader.TokenType == JsonTokenType.EndArray && isStrict
                    && name == "\"login_rules\"")
                {
                    throw Mistake(reader, $"{name} is empty; leave it out to keep the rules");
                }

                for (; reader.TokenType != JsonTokenType.EndArray; reader.Read())
                {
                    CheckValue(ref reader, info.ElementType!, $"an entry of {name}");
                }

                break;
            case (JsonTypeInfoKind.None, JsonTokenType.String)
                when reader.ValueSpan.IndexOf("\uFFFD"u8) >= 0:
                throw Mistake(reader, $"{name} is not in UTF-8");
            case (JsonTypeInfoKind.None, >= JsonTokenType.String and <= JsonTokenType.False):
                break;
            default:
                throw Mistake(reader, $"{name} must be " + info.Kind switch
                {
                    JsonTypeInfoKind.None => "one text",
                    JsonTypeInfoKind.Enumerable => "a list, in [ ]",
                    _ => "an object, in { }",
                });
        }
    }

    private void CheckKeys(ref Utf8JsonReader reader, JsonTypeInfo info, string name)
    {
        var known = info.Properties.Where(property => property.Get is not null)
            .ToDictionary(property => property.Name, property => property.PropertyType);
        HashSet<string> seen = [];
        while (reader.Read() && reader.TokenType == JsonTokenType.PropertyName)
        {
            string key = reader.GetString()!;
            var type = info.ElementType ?? known.GetValueOrDefault(key) ?? throw Mistake(
                reader, $"{name} has no key \"{key}\", only {string.Join(", ", known.Keys)}");
            if (!seen.Add(info.ElementType is null ? key : WantedState.NameOf(key)) && isStrict)
            {
                throw Mistake(reader, $"{name} has \"{key}\" twice");
            }

            if (name == "\"settings\"")
            {
                Lines[WantedState.NameOf(key)] = LineOf(reader) + 1;
            }

            if (reader.Read() && reader.TokenType != JsonTokenType.Null)
            {
                CheckValue(ref reader, type, $"\"{key}\"");
            }
        }

        if (info.Properties.FirstOrDefault(p => p.IsRequired && !seen.Contains(p.Name)) is { } lack)
        {
            throw Mistake(reader, $"{name} needs \"{lack.Name}\"");
        }
    }
}

/// <summary>Takes numbers, true and false as texts, because a file that is made from YAML has
/// them.</summary>
internal sealed class TextConverter : JsonConverter<string>
{
    public override string? Read(
        ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options) =>
        reader.TokenType switch
        {
            JsonTokenType.Number => Encoding.UTF8.GetString(reader.ValueSpan),
            JsonTokenType.True => "on",
            JsonTokenType.False => "off",
            _ => reader.GetString(),
        };

    public override string ReadAsPropertyName(
        ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options) =>
        reader.GetString()!;

    public override void Write(
        Utf8JsonWriter writer, string value, JsonSerializerOptions options) =>
        writer.WriteStringValue(value);
}

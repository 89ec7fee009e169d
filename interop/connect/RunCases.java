// Runs commands in the format of crates/dataflow/convert/cases.txt through Apache's and Debezium's classes. check_transforms.py compares the output.

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.*;
import java.util.function.UnaryOperator;
import org.apache.kafka.common.Configurable;
import org.apache.kafka.connect.connector.ConnectRecord;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.data.SchemaAndValue;
import org.apache.kafka.connect.header.ConnectHeaders;
import org.apache.kafka.connect.sink.SinkRecord;
import org.apache.kafka.connect.source.SourceRecord;
import org.apache.kafka.connect.storage.HeaderConverter;
import org.apache.kafka.connect.transforms.Transformation;
import org.apache.kafka.connect.transforms.predicates.Predicate;

@SuppressWarnings({"rawtypes", "unchecked"})
public class RunCases {
    static final String APACHE = "org.apache.kafka.connect.";
    static final List<String> PACKAGES = List.of(
        APACHE + "json", APACHE + "storage", APACHE + "converters", APACHE + "transforms", APACHE + "transforms.predicates",
        "io.debezium.transforms", "io.debezium.transforms.outbox", "io.debezium.transforms.openlineage");
    static final HeaderConverter PLAIN = json(false), WITH_SCHEMA = json(true);

    public static void main(String[] arguments) throws Exception {
        for (String command : new String(System.in.readAllBytes(), UTF_8).split("\n\n")) {
            List<String> lines = command.lines().toList();
            try {
                UnaryOperator<String> stage = stage(lines);
                lines.stream().skip(1).filter(line -> !line.startsWith("set ")).forEach(input -> System.out.println(attempt(stage, input)));
            } catch (RuntimeException cause) {
                System.out.println("invalid: " + cause.toString().replace('\n', ' '));
            }
            System.out.println();
        }
    }

    static String attempt(UnaryOperator<String> stage, String input) {
        try {
            return stage.apply(input);
        } catch (RuntimeException cause) {
            return "error: " + cause.toString().replace('\n', ' ');
        }
    }

    static UnaryOperator<String> stage(List<String> lines) {
        String[] words = lines.get(0).split(" ");
        if (words[0].equals("convert")) {
            if (words[2].equals("CloudEventsConverter")) {
                var events = new io.debezium.converters.CloudEventsConverter();
                events.configure(options(lines, "set to."), false);
                return input -> {
                    SchemaAndValue datum = decode(WITH_SCHEMA, input);
                    byte[] event = events.fromConnectData("t", datum.schema(), datum.value());
                    return event == null ? "none" : new String(event, UTF_8);
                };
            }
            // Every other converter is also a header converter.
            HeaderConverter from = build(words[1], lines, "set from."), to = build(words[2], lines, "set to.");
            return input -> {
                SchemaAndValue datum = decode(from, input);
                return encode(to, datum.schema(), datum.value());
            };
        }
        if (words[0].equals("predicate")) {
            Predicate predicate = build(words[1], lines, "set ");
            return input -> String.valueOf(predicate.test(read(input)));
        }
        Transformation transform = build(words[1], lines, "set ");
        return input -> {
            ConnectRecord result = transform.apply(read(input));
            if (result == null) return "dropped";
            List<String> changes = new ArrayList<>(print(result));
            changes.removeAll(print(read(input)));
            return changes.isEmpty() ? "unchanged" : String.join(" | ", changes);
        };
    }

    static Map<String, String> options(List<String> lines, String prefix) {
        // Mainstem keeps a null by default, and Java does on request.
        Map<String, String> options = new HashMap<>(Map.of("converter.type", "value", "replace.null.with.default", "false"));
        lines.stream().filter(line -> line.startsWith(prefix))
            .map(line -> line.substring(prefix.length()).split("=", 2)).forEach(pair -> options.put(pair[0], pair[1]));
        return options;
    }

    static <T extends Configurable> T build(String name, List<String> lines, String prefix) {
        for (String candidate : PACKAGES) {
            try {
                T plugin = (T) Class.forName(candidate + "." + name).getConstructor().newInstance();
                plugin.configure(options(lines, prefix));
                return plugin;
            } catch (ReflectiveOperationException elsewhere) {
                continue;
            }
        }
        throw new IllegalArgumentException("no class " + name);
    }

    static HeaderConverter json(boolean hasSchemas) {
        return build("JsonConverter", List.of("schemas.enable=" + hasSchemas), "");
    }

    static SchemaAndValue decode(HeaderConverter converter, String text) {
        byte[] bytes = text.startsWith("0x") ? HexFormat.of().parseHex(text.substring(2)) : text.getBytes(UTF_8);
        return converter.toConnectHeader("t", "h", text.equals("none") ? null : bytes);
    }

    static String encode(HeaderConverter converter, Schema schema, Object value) {
        byte[] bytes = converter.fromConnectHeader("t", "h", schema, value);
        if (bytes == null) return "none";
        String text = new String(bytes, UTF_8);
        return text.chars().min().orElse(0) >= ' ' ? text : "0x" + HexFormat.of().formatHex(bytes);
    }

    static SchemaAndValue datum(String text) {
        return decode(text.startsWith("{\"schema\"") ? WITH_SCHEMA : PLAIN, text);
    }

    static String text(Schema schema, Object value) {
        return encode(schema == null ? PLAIN : WITH_SCHEMA, schema, value);
    }

    static ConnectRecord read(String line) {
        Map<String, String> parts = new HashMap<>(Map.of("topic", "t", "key", "none", "value", "none"));
        for (String part : line.split(" \\| ")) parts.put(part.split(" ")[0], part.split(" ", 2)[1]);
        ConnectHeaders headers = new ConnectHeaders();
        if (parts.containsKey("headers")) {
            for (String pair : parts.get("headers").split(" ")) headers.add(pair.split("=")[0], datum(pair.split("=", 2)[1]));
        }
        String topic = parts.get("topic"), offset = parts.get("offset");
        SchemaAndValue key = datum(parts.get("key")), value = datum(parts.get("value"));
        Integer partition = Optional.ofNullable(parts.get("partition")).map(Integer::valueOf).orElse(null);
        Long timestamp = Optional.ofNullable(parts.get("timestamp")).map(Long::valueOf).orElse(null);
        return offset == null
            ? new SourceRecord(null, null, topic, partition, key.schema(), key.value(), value.schema(), value.value(), timestamp, headers)
            : new SinkRecord(topic, partition, key.schema(), key.value(), value.schema(), value.value(), Long.parseLong(offset), timestamp, null, headers);
    }

    static List<String> print(ConnectRecord record) {
        StringBuilder headers = new StringBuilder("headers");
        record.headers().forEach(header -> headers.append(" " + header.key() + "=" + text(header.schema(), header.value())));
        return List.of("topic " + record.topic(), "partition " + record.kafkaPartition(), "timestamp " + record.timestamp(),
            "key " + text(record.keySchema(), record.key()), "value " + text(record.valueSchema(), record.value()), headers.toString());
    }
}

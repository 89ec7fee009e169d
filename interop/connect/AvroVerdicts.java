import com.fasterxml.jackson.databind.ObjectMapper;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import org.apache.avro.Schema;
import org.apache.avro.SchemaCompatibility;

/** Reads pairs of writer and reader as JSON. Prints both texts (null if invalid) and a regular expression for each incompatibility. */
public class AvroVerdicts {
    public static void main(String[] arguments) throws Exception {
        var json = new ObjectMapper();
        var results = new ArrayList<Object>();
        for (String[] pair : json.readValue(System.in, String[][].class)) {
            Schema writer = parse(pair[0]), reader = parse(pair[1]);
            results.add(Arrays.asList(print(writer), print(reader), writer == null || reader == null ? null : reasons(reader, writer)));
        }
        json.writeValue(System.out, results);
    }

    static Schema parse(String text) {
        try {
            return new Schema.Parser().parse(text);
        } catch (RuntimeException invalid) {
            return null;
        }
    }

    static String print(Schema schema) {
        return schema == null ? null : schema.toString();
    }

    static List<String> reasons(Schema reader, Schema writer) {
        try {
            var result = SchemaCompatibility.checkReaderWriterCompatibility(reader, writer).getResult();
            return result.getIncompatibilities().stream().map(AvroVerdicts::pattern).toList();
        } catch (RuntimeException ambiguousAlias) {
            return List.of(".*NAME_MISMATCH.*|.*MISSING_UNION_BRANCH.*");
        }
    }

    /** If a new field is an enum with a default symbol, Java compares the enum with the whole record. The registry names the real cause. */
    static String pattern(SchemaCompatibility.Incompatibility reason) {
        boolean misleads = reason.getReaderFragment().getType() == Schema.Type.ENUM && reason.getWriterFragment().getType() == Schema.Type.RECORD;
        return misleads ? "(TYPE_MISMATCH|READER_FIELD_MISSING_DEFAULT_VALUE)" : reason.getType().name();
    }
}

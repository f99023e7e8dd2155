import java.io.*;
import java.nio.charset.StandardCharsets;
import java.util.*;
import org.apache.flink.avro.registry.confluent.shaded.io.confluent.kafka.schemaregistry.avro.AvroSchema;
import org.apache.flink.avro.shaded.com.fasterxml.jackson.databind.JsonNode;
import org.apache.flink.avro.shaded.com.fasterxml.jackson.databind.ObjectMapper;
import org.apache.flink.avro.shaded.com.fasterxml.jackson.databind.node.ObjectNode;

/** Reads a pair of schemas from each line, and writes a line with what Confluent's client makes of each of the two. */
public class AvroOracle {
    public static void main(String[] args) throws IOException {
        var json = new ObjectMapper();
        var in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        var out = new PrintWriter(System.out, false, StandardCharsets.UTF_8);
        for (String line; (line = in.readLine()) != null; ) {
            JsonNode pair = json.readTree(line);
            ObjectNode[] results = {json.createObjectNode(), json.createObjectNode()};
            AvroSchema first = parse(pair.get(0), results[0]), second = parse(pair.get(1), results[1]);
            if (first != null && second != null) {
                results[0].putPOJO("Reasons", first.isBackwardCompatible(second));
                results[1].putPOJO("Reasons", second.isBackwardCompatible(first));
            }
            out.println(json.writeValueAsString(results));
        }
        out.flush();
    }

    static AvroSchema parse(JsonNode source, ObjectNode result) {
        var dependencies = new LinkedHashMap<String, String>();
        source.get("Dependencies").forEach(d -> dependencies.put(d.get("Name").asText(), d.get("Text").asText()));
        AvroSchema schema = null;
        try {
            schema = new AvroSchema(source.get("Text").asText(), List.of(), dependencies, null, !source.get("Lenient").asBoolean());
            result.put("Text", schema.canonicalString());
            result.put("Inlined", schema.rawSchema().toString());
            result.put("Normalized", schema.normalize().canonicalString());
        } catch (RuntimeException e) {
            result.put("Error", e.toString());
        }
        return schema;
    }
}

import java.io.*;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.*;
import org.apache.flink.avro.registry.confluent.shaded.io.confluent.kafka.schemaregistry.ParsedSchema;
import org.apache.flink.avro.registry.confluent.shaded.io.confluent.kafka.schemaregistry.client.CachedSchemaRegistryClient;
import org.apache.flink.avro.registry.confluent.shaded.io.confluent.kafka.schemaregistry.client.rest.entities.SchemaReference;
import org.apache.flink.avro.shaded.com.fasterxml.jackson.databind.*;
import org.apache.flink.avro.shaded.org.apache.avro.Schema;
import org.apache.flink.avro.shaded.org.apache.avro.generic.*;
import org.apache.flink.avro.shaded.org.apache.avro.io.*;

/** Confluent's Java client; ../README.md describes the requests. The jar lacks KafkaAvroSerializer, so the prefix is written here. */
public class AvroRecords {
    static final ObjectMapper JSON = new ObjectMapper();

    public static void main(String[] args) throws IOException {
        var in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        var out = new PrintStream(System.out, true, StandardCharsets.UTF_8);
        CachedSchemaRegistryClient reader = null;
        for (String line; (line = in.readLine()) != null; ) {
            JsonNode request = JSON.readTree(line);
            var response = JSON.createObjectNode();
            try {
                if (request.hasNonNull("data")) {
                    if (reader == null) reader = connect(request);
                    response.set("value", read(reader, request.get("data").binaryValue()));
                } else {
                    response.put("data", write(connect(request), request));
                }
            } catch (Exception e) {
                response.put("error", e + ", caused by " + e.getCause());
            }
            out.println(response);
        }
    }

    static CachedSchemaRegistryClient connect(JsonNode request) {
        return new CachedSchemaRegistryClient(System.getenv("REGISTRY_URL"), 100, Map.of(
            "basic.auth.credentials.source", "USER_INFO",
            "basic.auth.user.info", System.getenv("KAFKA_USER") + ":" + request.get("password").asText(),
            "schema.registry.ssl.truststore.type", "PEM",
            "schema.registry.ssl.truststore.location", System.getenv("KAFKA_CA")));
    }

    static byte[] write(CachedSchemaRegistryClient client, JsonNode request) throws Exception {
        String subject = request.get("topic").asText() + "-value";
        ParsedSchema parsed;
        int id;
        if (request.get("latest").asBoolean()) {
            var latest = client.getLatestSchemaMetadata(subject);
            parsed = client.parseSchema(latest.getSchemaType(), latest.getSchema(), latest.getReferences()).orElseThrow();
            id = client.getId(subject, parsed);
        } else {
            var references = List.of(JSON.treeToValue(request.get("references"), SchemaReference[].class));
            parsed = client.parseSchema("AVRO", request.get("schema").asText(), references).orElseThrow();
            id = client.register(subject, parsed);
        }
        var schema = (Schema) parsed.rawSchema();
        Object value = new GenericDatumReader<>(schema).read(null, DecoderFactory.get().jsonDecoder(schema, request.get("value").toString()));
        var data = new ByteArrayOutputStream();
        data.write(ByteBuffer.allocate(5).putInt(1, id).array());
        new GenericDatumWriter<>(schema).write(value, EncoderFactory.get().directBinaryEncoder(data, null));
        return data.toByteArray();
    }

    static JsonNode read(CachedSchemaRegistryClient client, byte[] data) throws Exception {
        var schema = (Schema) client.getSchemaById(ByteBuffer.wrap(data).getInt(1)).rawSchema();
        Object value = new GenericDatumReader<>(schema).read(null, DecoderFactory.get().binaryDecoder(data, 5, data.length - 5, null));
        return JSON.readTree(value.toString());
    }
}

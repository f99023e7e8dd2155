import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** Produces at a steady rate. Its arguments and output are those of testdata/clients/python/paced.py. */
public class Paced {
    public static void main(String[] args) throws Exception {
        String topic = args[0];
        long[] micros = new long[Integer.parseInt(args[1])];
        long interval = TimeUnit.SECONDS.toNanos(1) / Integer.parseInt(args[2]);
        byte[] value = new byte[Integer.parseInt(args[3])];
        boolean keyed = args[4].equals("keyed");
        Map<String, Object> settings = new HashMap<>();
        for (String setting : Arrays.copyOfRange(args, 5, args.length)) {
            String[] pair = setting.split("=", 2);
            settings.put(pair[0], pair[1]);
        }

        try (var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer())) {
            producer.send(new ProducerRecord<>(topic, value)).get();

            long began = System.nanoTime();
            for (int i = 0; i < micros.length; i++) {
                int n = i;
                long due = began + n * interval;
                TimeUnit.NANOSECONDS.sleep(due - System.nanoTime());
                byte[] key = keyed ? Integer.toString(n).getBytes(StandardCharsets.UTF_8) : null;
                producer.send(new ProducerRecord<>(topic, key, value), (record, failure) -> {
                    micros[n] = failure == null ? (System.nanoTime() - due) / 1000 : -1;
                });
            }
        }

        for (long took : micros) {
            System.out.println("= " + took);
        }
    }
}

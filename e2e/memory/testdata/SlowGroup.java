import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/**
 * Ten consumers at their defaults, each of which handles 500 records a second, as one that writes to a database would.
 * Arguments: BOOTSTRAP TOPIC RECORDS. It ends when the group has had so many different records.
 */
public class SlowGroup {
    private static final int MEMBERS = 10;
    private static final int MILLIS_PER_RECORD = 2;

    private record Position(int partition, long offset) {}

    private static final Set<Position> seen = ConcurrentHashMap.newKeySet();

    public static void main(String[] args) throws InterruptedException {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            System.exit(1);
        });

        List<Thread> members = new ArrayList<>();
        for (int i = 0; i < MEMBERS; i++) {
            Thread member = new Thread(() -> consume(args[0], args[1], Integer.parseInt(args[2])));
            member.start();
            members.add(member);
        }
        for (Thread member : members) {
            member.join();
        }
    }

    private static void consume(String bootstrap, String topic, int total) {
        Map<String, Object> settings =
                Map.of("bootstrap.servers", bootstrap, "group.id", "slow", "auto.offset.reset", "earliest");
        try (var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            consumer.subscribe(List.of(topic));
            while (seen.size() < total) {
                ConsumerRecords<byte[], byte[]> records = consumer.poll(Duration.ofMillis(100));
                for (ConsumerRecord<byte[], byte[]> record : records) {
                    seen.add(new Position(record.partition(), record.offset()));
                }
                Thread.sleep((long) records.count() * MILLIS_PER_RECORD);
            }
        } catch (InterruptedException e) {
            throw new IllegalStateException(e);
        }
    }
}

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Runs a producer and a consumer for each of several topics, until its input ends or a client fails.
 * The argument is a file with a value on each line. Each line of input is a command, whose answer is "= NUMBER":
 *
 * <pre>
 * open ADDRESS/TOPIC       starts the consumer
 * resume ADDRESS/TOPIC     lets the producer send
 * pause ADDRESS/TOPIC      stops that
 * flush ADDRESS/TOPIC      pauses, waits for all acknowledgements, and answers their number since the last flush
 * consumed ADDRESS/TOPIC   answers how many records the consumer has got
 * </pre>
 */
public class Clients {
    public static void main(String[] args) throws IOException, InterruptedException {
        Thread.setDefaultUncaughtExceptionHandler((thread, cause) -> fail(cause));
        List<byte[]> values = Files.readAllLines(Path.of(args[0]), StandardCharsets.ISO_8859_1).stream()
            .map(line -> line.getBytes(StandardCharsets.ISO_8859_1)).toList();

        Map<String, Topic> topics = new HashMap<>();
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String[] words = line.split(" ");
            Topic topic = topics.get(words[1]);
            long answer = 0;
            switch (words[0]) {
                case "open" -> topics.put(words[1], new Topic(words[1], values));
                case "resume" -> topic.resume();
                case "pause" -> topic.pause();
                case "flush" -> answer = topic.flush();
                case "consumed" -> answer = topic.consumed.get();
                default -> throw new IllegalArgumentException(line);
            }
            System.out.println("= " + answer);
        }
        Runtime.getRuntime().halt(0);
    }

    static void fail(Throwable cause) {
        cause.printStackTrace();
        Runtime.getRuntime().halt(1);
    }

    static class Topic {
        final String name;
        final List<byte[]> values;
        final KafkaProducer<byte[], byte[]> producer;
        final AtomicLong acknowledged = new AtomicLong();
        final AtomicLong consumed = new AtomicLong();
        volatile boolean paused = true;
        Thread sender; // the last one that was started
        int next;      // index in values

        Topic(String addressAndName, List<byte[]> values) {
            String address = addressAndName.split("/")[0];
            name = addressAndName.split("/")[1];
            this.values = values;
            producer = new KafkaProducer<>(Map.of("bootstrap.servers", address, "compression.type", "lz4"),
                new ByteArraySerializer(), new ByteArraySerializer());
            new Thread(() -> consume(address)).start();
        }

        void resume() throws InterruptedException {
            if (!paused) {
                return;
            }
            awaitSender();
            paused = false;
            sender = new Thread(this::send);
            sender.start();
        }

        void pause() {
            paused = true;
        }

        long flush() throws InterruptedException {
            pause();
            awaitSender();
            producer.flush();
            return acknowledged.getAndSet(0);
        }

        void awaitSender() throws InterruptedException {
            if (sender != null) {
                sender.join();
            }
        }

        void send() {
            while (!paused) {
                producer.send(new ProducerRecord<>(name, values.get(next)), this::count);
                next = (next + 1) % values.size();
            }
        }

        void count(RecordMetadata record, Exception failure) {
            if (failure != null) {
                fail(failure);
            }
            acknowledged.incrementAndGet();
        }

        void consume(String address) {
            KafkaConsumer<byte[], byte[]> consumer = new KafkaConsumer<>(
                Map.of("bootstrap.servers", address, "group.id", name, "auto.offset.reset", "earliest"),
                new ByteArrayDeserializer(), new ByteArrayDeserializer());
            consumer.subscribe(List.of(name));
            while (true) {
                consumed.addAndGet(consumer.poll(Duration.ofSeconds(1)).count());
            }
        }
    }
}

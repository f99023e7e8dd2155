import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/** One consumer for each group; ../README.md has the arguments and output. */
final class OutageConsumers {
  public static void main(String[] args) throws Exception {
    System.out.println("hello -");
    for (String group : List.of(args).subList(2, args.length)) {
      new Thread(() -> consume(args[0], args[1], group)).start();
    }
    System.in.readAllBytes();
    System.exit(0);
  }

  private static void consume(String address, String topic, String group) {
    String protocol = group.split("\\.")[1];
    String style = group.split("\\.")[2];
    var config = new HashMap<String, Object>(Map.of("bootstrap.servers", address, "group.id", group,
        "group.protocol", protocol, "auto.offset.reset", "earliest", "enable.auto.commit", !style.equals("async")));
    if (protocol.equals("classic")) {
      config.put("session.timeout.ms", 10000);
    }
    if (style.equals("frequent")) {
      config.put("auto.commit.interval.ms", 100);
    }

    try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
      consumer.subscribe(List.of(topic), new ConsumerRebalanceListener() {
        @Override
        public void onPartitionsAssigned(Collection<TopicPartition> partitions) {}

        @Override
        public void onPartitionsRevoked(Collection<TopicPartition> partitions) { // also the lost ones
          System.out.println("record " + group + ".events revoked " + partitions);
        }
      });
      while (true) {
        for (var r : consumer.poll(Duration.ofMillis(30))) {
          System.out.println("record " + group + " " + r.value());
        }
        if (style.equals("async")) {
          consumer.commitAsync((offsets, error) -> {});
        }
      }
    } catch (RuntimeException e) {
      System.out.println("record " + group + ".events " + e);
    }
  }
}

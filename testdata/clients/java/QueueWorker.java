import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.FutureTask;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/** A share consumer; ../README.md has its arguments and output. */
final class QueueWorker {
  private static final Map<String, Long> began = new HashMap<>();

  public static void main(String[] args) throws Exception {
    var config = new HashMap<String, Object>(Map.of("bootstrap.servers", args[0], "group.id", args[1]));
    boolean explicit = !args[3].equals("implicit");
    if (explicit) {
      config.put("share.acknowledgement.mode", "explicit");
    }
    if (args[3].equals("limit")) {
      config.putAll(Map.of("share.acquire.mode", "record_limit", "max.poll.records", 7));
    }
    var input = new FutureTask<>(System.in::readAllBytes);
    var reader = new Thread(input);
    reader.setDaemon(true);
    reader.start();

    try (var consumer = new KafkaShareConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
      consumer.subscribe(List.of(args[2]));
      while (!input.isDone()) {
        var lines = new StringBuilder("poll");
        for (var r : consumer.poll(Duration.ofMillis(200))) {
          var type = process(r);
          if (type != AcknowledgeType.RENEW) { // poll returns a renewed record again
            lines.append("\ngot " + r.partition() + " " + r.offset() + " " + r.deliveryCount().get() + " " + r.value());
          }
          if (explicit) {
            consumer.acknowledge(r, type);
          }
        }
        System.out.println(lines);
        if (explicit) {
          consumer.commitSync().forEach((p, error) -> error.ifPresentOrElse(
              e -> System.err.println(p + " " + e), () -> System.out.println("confirmed " + p.partition())));
        }
      }
    }
  }

  private static AcknowledgeType process(ConsumerRecord<String, String> r) throws InterruptedException {
    return switch (r.value().split("-")[0]) {
      case "invalid" -> AcknowledgeType.REJECT;
      case "poison" -> AcknowledgeType.RELEASE;
      case "flaky" -> r.deliveryCount().get() < 2 ? AcknowledgeType.RELEASE : AcknowledgeType.ACCEPT;
      case "slow" -> {
        long since = began.computeIfAbsent(r.value(), value -> System.nanoTime());
        Thread.sleep(200);
        yield System.nanoTime() - since < 6e9 ? AcknowledgeType.RENEW : AcknowledgeType.ACCEPT;
      }
      default -> AcknowledgeType.ACCEPT;
    };
  }
}

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.function.Consumer;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.utils.internals.AppInfoParser;
import org.apache.kafka.streams.CloseOptions;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;
import org.apache.kafka.streams.processor.api.ContextualFixedKeyProcessor;
import org.apache.kafka.streams.processor.api.FixedKeyRecord;

/** A Kafka Streams application as members of a group: a repartition topic, a state store with its changelog, and a topic of results. */
final class StreamsJob implements Contract.Client {
  private final String address;

  private StreamsJob(String address) {
    this.address = address;
  }

  public static void main(String[] args) throws Exception {
    Contract.serve(AppInfoParser.getVersion(), new StreamsJob(args[0]));
  }

  @Override
  public AutoCloseable join(String group, String topic, Consumer<List<Contract.Message>> got) throws IOException {
    var builder = new StreamsBuilder();
    builder.stream(topic, Consumed.with(Serdes.String(), Serdes.String()))
        .repartition()
        .processValues(() -> new Printer(got))
        .groupByKey()
        .count(Materialized.as("counts"))
        .toStream().foreach((key, count) -> {
          if (count > 1) {
            System.err.println(key + " was counted " + count + " times");
          }
        });
    return run(group, builder, Map.of());
  }

  /** Copies with exactly_once_v2: Streams itself begins and ends the transactions. */
  @Override
  public List<Contract.Message> copy(String group, String from, String to, int count) throws Exception {
    var copied = new LinkedBlockingQueue<Contract.Message>();
    var builder = new StreamsBuilder();
    builder.stream(from, Consumed.with(Serdes.String(), Serdes.String()))
        .processValues(() -> new Printer(copied::addAll))
        .to(to, Produced.with(Serdes.String(), Serdes.String()));
    var messages = new ArrayList<Contract.Message>();
    try (var job = run(group, builder, Map.of("processing.guarantee", "exactly_once_v2"))) {
      while (messages.size() < count) {
        messages.add(copied.take());
      }
    }
    return messages;
  }

  private AutoCloseable run(String group, StreamsBuilder builder, Map<String, Object> more) throws IOException {
    Path state = Files.createTempDirectory("streams");
    var config = new Properties();
    config.put("bootstrap.servers", address);
    config.put("application.id", group);
    config.put("state.dir", state.toString());
    config.put("default.key.serde", Serdes.StringSerde.class);
    config.put("default.value.serde", Serdes.StringSerde.class);
    config.put("commit.interval.ms", 100);
    config.put("statestore.cache.max.bytes", 0);
    config.put("replication.factor", -1);
    config.put("consumer.auto.offset.reset", "earliest");
    config.put("consumer.session.timeout.ms", 10000);
    config.put("consumer.heartbeat.interval.ms", 500);
    config.putAll(Security.with(more));
    var streams = new KafkaStreams(builder.build(), config);
    streams.start();
    return () -> {
      streams.close(CloseOptions.groupMembershipOperation(CloseOptions.GroupMembershipOperation.LEAVE_GROUP));
      delete(state);
    };
  }

  private static void delete(Path directory) throws IOException {
    try (var files = Files.walk(directory)) {
      files.sorted(java.util.Comparator.reverseOrder()).forEach(file -> {
        try {
          Files.delete(file);
        } catch (IOException e) {
          throw new UncheckedIOException(e);
        }
      });
    }
  }

  /** Hands over each record, and sends it on. */
  private static final class Printer extends ContextualFixedKeyProcessor<String, String, String> {
    private final Consumer<List<Contract.Message>> got;

    Printer(Consumer<List<Contract.Message>> got) {
      this.got = got;
    }

    @Override
    public void process(FixedKeyRecord<String, String> record) {
      got.accept(List.of(Contract.message(record.key(), record.value(), record.headers())));
      context().forward(record);
    }
  }
}

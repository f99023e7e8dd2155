import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Consumer;
import java.util.stream.Collectors;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.common.utils.internals.AppInfoParser;

/** Kafka's own producer, consumer and admin client. The group protocol (classic or consumer) follows the address. */
final class KafkaClients implements Contract.Client {
  private final String address;
  private final String protocol;
  private final Admin admin;
  private final Map<String, KafkaProducer<String, String>> producers = new HashMap<>();

  private KafkaClients(String address, String protocol) {
    this.address = address;
    this.protocol = protocol;
    this.admin = Admin.create(Security.with(Map.of("bootstrap.servers", address)));
  }

  public static void main(String[] args) throws Exception {
    Contract.serve(AppInfoParser.getVersion(), new KafkaClients(args[0], args[1]));
  }

  @Override
  public void create(String topic, int partitions, short replicas) throws Exception {
    admin.createTopics(List.of(new NewTopic(topic, partitions, replicas))).all().get();
  }

  @Override
  public Map<Integer, List<Integer>> describe(String topic) throws Exception {
    var described = admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic);
    var replicas = new TreeMap<Integer, List<Integer>>();
    described.partitions().forEach(p -> replicas.put(p.partition(), p.replicas().stream().map(Node::id).toList()));
    return replicas;
  }

  @Override
  public void delete(String topic) throws Exception {
    admin.deleteTopics(List.of(topic)).all().get();
  }

  private KafkaProducer<String, String> producer(String how) {
    boolean idempotent = how.equals("idempotent");
    return new KafkaProducer<>(Security.with(Map.of("bootstrap.servers", address, "enable.idempotence", idempotent,
        "compression.type", idempotent ? "none" : how, "linger.ms", 10)), new StringSerializer(), new StringSerializer());
  }

  private KafkaProducer<String, String> transactional(String id) {
    var producer = new KafkaProducer<>(Security.with(Map.of("bootstrap.servers", address, "transactional.id", id)), new StringSerializer(), new StringSerializer());
    producer.initTransactions();
    return producer;
  }

  @Override
  public void produce(String topic, String how, List<Contract.Message> messages) throws Exception {
    if (how.equals("commit") || how.equals("abort")) {
      var producer = producers.computeIfAbsent("transactional", any -> transactional("java-" + protocol));
      producer.beginTransaction();
      send(producer, topic, messages);
      producer.flush(); // what is not sent when a transaction is aborted is never sent
      if (how.equals("commit")) {
        producer.commitTransaction();
      } else {
        producer.abortTransaction();
      }
      return;
    }
    for (var future : send(producers.computeIfAbsent(how, this::producer), topic, messages)) {
      future.get();
    }
  }

  private static List<Future<RecordMetadata>> send(KafkaProducer<String, String> producer, String topic, List<Contract.Message> messages) {
    var sent = new ArrayList<Future<RecordMetadata>>();
    for (var m : messages) {
      var record = new ProducerRecord<>(topic, m.key(), m.value());
      record.headers().add("from", m.from().getBytes());
      sent.add(producer.send(record));
    }
    return sent;
  }

  private KafkaConsumer<String, String> consumer(Map<String, Object> more) {
    var config = Security.with(Map.of("bootstrap.servers", address, "enable.auto.commit", false));
    config.putAll(more);
    return new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
  }

  private static List<Contract.Message> received(ConsumerRecords<String, String> records) {
    var messages = new ArrayList<Contract.Message>();
    records.forEach(r -> messages.add(Contract.message(r.key(), r.value(), r.headers())));
    return messages;
  }

  @Override
  public List<Contract.Message> read(String topic, long time, int count) {
    var messages = new ArrayList<Contract.Message>();
    try (var consumer = consumer(Map.of("auto.offset.reset", "none", "max.poll.records", count))) {
      var partitions = consumer.partitionsFor(topic).stream().map(p -> new TopicPartition(topic, p.partition())).toList();
      consumer.assign(partitions);
      consumer.offsetsForTimes(partitions.stream().collect(Collectors.toMap(p -> p, p -> time))).forEach((partition, found) -> {
        if (found == null) {
          consumer.seekToEnd(List.of(partition));
        } else {
          consumer.seek(partition, found.offset());
        }
      });
      while (messages.size() < count) {
        messages.addAll(received(consumer.poll(Duration.ofMillis(100))));
      }
    }
    return messages;
  }

  @Override
  public List<Contract.Message> copy(String group, String from, String to, int count) {
    var copied = new ArrayList<Contract.Message>();
    var config = Map.<String, Object>of("group.id", group, "group.protocol", protocol, "auto.offset.reset", "earliest", "isolation.level", "read_committed");
    try (var consumer = consumer(config); var producer = transactional(group)) {
      consumer.subscribe(List.of(from));
      while (copied.size() < count) {
        var records = consumer.poll(Duration.ofMillis(100));
        if (records.isEmpty()) {
          continue;
        }
        producer.beginTransaction();
        send(producer, to, received(records));
        producer.sendOffsetsToTransaction(records.nextOffsets(), consumer.groupMetadata());
        producer.commitTransaction();
        copied.addAll(received(records));
      }
    }
    return copied;
  }

  @Override
  public AutoCloseable join(String group, String topic, Consumer<List<Contract.Message>> got) {
    var config = new HashMap<String, Object>(Map.of("group.id", group, "group.protocol", protocol, "auto.offset.reset", "earliest"));
    if (protocol.equals("classic")) {
      config.putAll(Map.of("heartbeat.interval.ms", 500, "session.timeout.ms", 10000));
    }
    var leaving = new AtomicBoolean();
    var work = CompletableFuture.runAsync(() -> {
      try (var consumer = consumer(config)) {
        consumer.subscribe(List.of(topic));
        while (!leaving.get()) {
          var messages = received(consumer.poll(Duration.ofMillis(100)));
          if (messages.isEmpty()) {
            continue;
          }
          got.accept(messages);
          try {
            consumer.commitSync();
          } catch (KafkaException e) { // a dead broker's: the next commit says it again
            System.err.println(e);
          }
        }
      }
    }, task -> new Thread(task).start());
    return () -> {
      leaving.set(true);
      work.get();
    };
  }
}

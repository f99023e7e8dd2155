import java.time.Duration;
import java.util.Map;
import java.util.Scanner;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.StringSerializer;

/** Writes transactions until the input ends; ../README.md has the arguments and output. */
final class TransactionWriter {
  public static void main(String[] args) throws Exception {
    Thread input = new Thread(() -> new Scanner(System.in).forEachRemaining(word -> {}));
    input.start();

    KafkaProducer<String, String> producer = open(args[0], args[1]);
    for (int number = 0; input.isAlive(); number++) {
      try {
        System.out.println(write(producer, args[1], Integer.parseInt(args[2]), number));
      } catch (KafkaException | IllegalStateException e) {
        e.printStackTrace();
        System.out.println("unknown");
        producer.close(Duration.ZERO);
        producer = open(args[0], args[1]); // this ends the transaction
      }
    }
    producer.close();
  }

  private static KafkaProducer<String, String> open(String address, String id) throws InterruptedException {
    while (true) {
      var producer = new KafkaProducer<>(Map.<String, Object>of("bootstrap.servers", address, "transactional.id", id),
          new StringSerializer(), new StringSerializer());
      try {
        producer.initTransactions();
        return producer;
      } catch (KafkaException e) {
        e.printStackTrace();
        producer.close(Duration.ZERO);
        Thread.sleep(500);
      }
    }
  }

  private static String write(KafkaProducer<String, String> producer, String topic, int partitions, int number)
      throws InterruptedException {
    producer.beginTransaction();
    for (int round = 0; round < 2; round++) {
      for (int partition = 0; partition < partitions; partition++) {
        producer.send(new ProducerRecord<>(topic, partition, null, String.valueOf(number)));
      }
      producer.flush();
      Thread.sleep(300);
    }

    if (number % 4 == 3) {
      producer.abortTransaction();
      return "aborted";
    }
    producer.commitTransaction();
    return "committed";
  }
}

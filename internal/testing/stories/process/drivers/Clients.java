import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.LinkedBlockingQueue;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.InterruptException;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Runs a story's Java clients. The type driver in driver_linux.go describes its lines. No client has a
 * setting but those that say who it is, and that a new group reads from the start.
 */
public final class Clients {
  private Clients() {}

  public static void main(String[] arguments) throws IOException {
    var clients = new HashMap<String, Client>();
    var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));

    for (String line = input.readLine(); line != null; line = input.readLine()) {
      String[] words = line.split(" ");
      String name = words[0];

      switch (words[1]) {
        case "start" -> {
          var partition = new TopicPartition(words[4], Integer.parseInt(words[5]));
          var client = new Client(name, words[2], words[3], partition, words[6], login(words));
          clients.put(name, client);
          client.start();
        }
        case "send" -> clients.get(name).enqueue(words[2], Long.parseLong(words[3]));
        case "stop" -> clients.remove(name).interrupt();
        default -> throw new IllegalArgumentException("no command: " + line);
      }
    }

    System.exit(0);
  }

  /** Returns the settings with which the client of a start command logs in, if it must. */
  private static Map<String, Object> login(String[] words) {
    if (words.length == 7) {
      return Map.of();
    }

    String module = "org.apache.kafka.common.security.scram.ScramLoginModule";
    return Map.of(
        "security.protocol", "SASL_SSL",
        "ssl.truststore.type", "PEM",
        "ssl.truststore.location", words[9],
        "sasl.mechanism", "SCRAM-SHA-256",
        "sasl.jaas.config", "%s required username=\"%s\" password=\"%s\";".formatted(module, words[7], words[8]));
  }

  /** One client, which runs until it is interrupted. */
  private static final class Client extends Thread {
    private final String role;
    private final String bootstrap;
    private final TopicPartition partition;
    private final String group;
    private final Map<String, Object> login;
    private final BlockingQueue<ProducerRecord<String, String>> records = new LinkedBlockingQueue<>();

    Client(
        String name,
        String role,
        String bootstrap,
        TopicPartition partition,
        String group,
        Map<String, Object> login) {
      super(name);
      this.role = role;
      this.bootstrap = bootstrap;
      this.partition = partition;
      this.group = group;
      this.login = login;
      setDaemon(true);
    }

    void enqueue(String value, long timestamp) {
      records.add(new ProducerRecord<>(partition.topic(), partition.partition(), timestamp, null, value));
    }

    @Override
    public void run() {
      try {
        switch (role) {
          case "producer" -> produce();
          case "transactor" -> transact();
          case "reader" -> read();
          case "consumer" -> consume();
          default -> throw new IllegalArgumentException("no role: " + role);
        }
      } catch (InterruptedException | InterruptException stopped) {
        // The story has stopped this client.
      }
    }

    private void report(String kind, Object details) {
      System.out.println(getName() + " " + kind + " " + details.toString().replace('\n', ' '));
    }

    private void reportAcknowledged(RecordMetadata written) {
      report("acknowledged", written.partition() + " " + written.offset());
    }

    private Map<String, Object> settings(Map<String, Object> own) {
      var settings = new HashMap<>(own);
      settings.putAll(login);
      settings.put("bootstrap.servers", bootstrap);
      settings.put("client.id", getName());
      return settings;
    }

    private KafkaProducer<String, String> newProducer(Map<String, Object> own) {
      return new KafkaProducer<>(settings(own), new StringSerializer(), new StringSerializer());
    }

    private KafkaConsumer<byte[], byte[]> newConsumer(Map<String, Object> own) {
      var settings = settings(own);
      settings.put("auto.offset.reset", "earliest");
      return new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
    }

    private void produce() throws InterruptedException {
      try (var producer = newProducer(Map.of())) {
        while (true) {
          var record = records.take();
          try {
            reportAcknowledged(producer.send(record).get());
          } catch (ExecutionException failure) {
            Throwable cause = failure.getCause();
            report(cause instanceof RetriableException ? "failed" : "refused", cause);
          } catch (KafkaException failure) {
            rethrowIfStopped(failure);
            report("refused", failure);
          }
        }
      }
    }

    /** Starts a new producer whenever the last one could not even abort. */
    private void transact() throws InterruptedException {
      try (var consumer = newConsumer(Map.of("group.id", group))) {
        while (true) {
          var producer = newProducer(Map.of("transactional.id", getName()));
          try {
            retry(producer::initTransactions);
            while (true) {
              commitOrAbort(producer, consumer, records.take());
            }
          } catch (KafkaException | IllegalStateException fatal) {
            rethrowIfStopped(fatal);
            report("error", fatal);
          } finally {
            producer.close(Duration.ZERO);
          }

          Thread.sleep(1000);
        }
      }
    }

    /** Writes a record in a transaction that also commits an offset, as a stream processor does. */
    private void commitOrAbort(
        KafkaProducer<String, String> producer,
        KafkaConsumer<byte[], byte[]> consumer,
        ProducerRecord<String, String> record)
        throws InterruptedException {
      try {
        producer.beginTransaction();
        RecordMetadata written = producer.send(record).get();

        var offsets = Map.of(partition, new OffsetAndMetadata(written.offset()));
        producer.sendOffsetsToTransaction(offsets, consumer.groupMetadata());

        retry(producer::commitTransaction);
        reportAcknowledged(written);
      } catch (ExecutionException | KafkaException | IllegalStateException failure) {
        rethrowIfStopped(failure);
        report("failed", failure);
        retry(producer::abortTransaction);
      }
    }

    /** Repeats a call that has timed out, as the library asks of its caller. */
    private void retry(Runnable call) {
      while (true) {
        try {
          call.run();
          return;
        } catch (TimeoutException timeout) {
          report("error", timeout);
        }
      }
    }

    private void read() throws InterruptedException {
      try (var consumer = newConsumer(Map.of())) {
        consumer.assign(List.of(partition));
        reportRecords(consumer);
      }
    }

    private void consume() throws InterruptedException {
      try (var consumer = newConsumer(Map.of("group.id", group))) {
        consumer.subscribe(List.of(partition.topic()));
        reportRecords(consumer);
      }
    }

    private void reportRecords(KafkaConsumer<byte[], byte[]> consumer) throws InterruptedException {
      while (true) {
        try {
          consumer.poll(Duration.ofSeconds(1)).forEach(this::reportConsumed);
        } catch (KafkaException failure) {
          rethrowIfStopped(failure);
          report("error", failure);
          Thread.sleep(1000);
        }
      }
    }

    private void reportConsumed(ConsumerRecord<byte[], byte[]> record) {
      byte[] value = record.value() == null ? new byte[0] : record.value();
      String digits = HexFormat.of().formatHex(value, 0, Math.min(value.length, 64));
      report("consumed", record.partition() + " " + record.offset() + " x" + digits);
    }

    /** Lets the exception pass by which the library tells of an interrupt. */
    private static void rethrowIfStopped(Exception failure) {
      if (failure instanceof InterruptException stopped) {
        throw stopped;
      }
    }
  }
}

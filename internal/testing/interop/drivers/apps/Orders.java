import java.time.Duration;
import java.util.Properties;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.JoinWindows;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.StreamJoined;
import org.apache.kafka.streams.processor.StateRestoreListener;

/**
 * Orders PROPERTIES CUSTOMER is a Kafka Streams application. It counts the orders (id, customer) of
 * each customer, and joins each with its payment (id, amount). When it has written the count of
 * CUSTOMER it stops in the middle of the transaction, where the test kills it.
 */
public class Orders {
  public static void main(String[] args) throws Exception {
    StreamsBuilder builder = new StreamsBuilder();
    KStream<String, String> orders = builder.stream("orders");
    KStream<String, String> payments = builder.stream("payments");

    KStream<String, String> counts = orders.groupBy((id, customer) -> customer)
        .count(Materialized.as("count")).toStream().mapValues(count -> count.toString());
    counts.to("counts");
    counts.foreach((customer, count) -> {
      while (customer.equals(args[1])) {
        LockSupport.park();
      }
    });

    Duration hour = Duration.ofHours(1);
    orders.join(payments, (customer, amount) -> customer + " " + amount,
        JoinWindows.ofTimeDifferenceAndGrace(hour, hour), StreamJoined.as("paid")).to("paid");

    Properties properties = Utils.loadProps(args[0]);
    // Without the cache every update is written, so that a lost or repeated one shows.
    properties.put("statestore.cache.max.bytes", 0);
    properties.put("default.key.serde", Serdes.StringSerde.class);
    properties.put("default.value.serde", Serdes.StringSerde.class);
    KafkaStreams streams = new KafkaStreams(builder.build(), properties);
    streams.setStateListener((state, before) -> {
      if (state == KafkaStreams.State.ERROR) {
        Runtime.getRuntime().halt(1);
      }
    });
    streams.setGlobalStateRestoreListener(new StateRestoreListener() {
      public void onRestoreStart(TopicPartition changelog, String store, long from, long to) {}

      public void onBatchRestored(TopicPartition changelog, String store, long to, long records) {}

      public void onRestoreEnd(TopicPartition changelog, String store, long records) {
        if (records > 0) {
          System.out.println("restored " + store);
        }
      }
    });
    streams.start();
  }
}

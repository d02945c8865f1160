import java.time.Duration;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/** The verb "work" of the driver. */
public class Worker {
    static final boolean implicit = System.getenv("IMPLICIT") != null;
    static final boolean renewing = System.getenv("RENEW") != null;
    /** A record whose lock was renewed comes again with the next poll. */
    static final HashSet<String> renewed = new HashSet<>();

    public static void work(String topic, String group) {
        var config = Driver.config;
        config.putAll(Map.of("group.id", group, "share.acknowledgement.mode", implicit ? "implicit" : "explicit"));
        var limit = System.getenv("RECORD_LIMIT");
        if (limit != null) config.putAll(Map.of("share.acquire.mode", "record_limit", "max.poll.records", limit));
        try (var consumer = new KafkaShareConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            consumer.subscribe(List.of(topic));
            var ended = CompletableFuture.supplyAsync(() -> Driver.input.lines().count());
            while (!ended.isDone()) {
                var outcomes = new LinkedHashMap<ConsumerRecord<byte[], byte[]>, AcknowledgeType>();
                var polled = consumer.poll(Duration.ofMillis(100));
                // The worker renews all records of a poll or none: Java 4.3 never returns records
                // again if the last response to a commit is from a broker that had nothing to renew.
                var renew = false;
                for (var r : polled) renew |= renewing && renewed.add(r.partition() + " " + r.offset());
                for (var r : polled) outcomes.put(r, renew ? AcknowledgeType.RENEW : outcome(r));
                if (!implicit) outcomes.forEach(consumer::acknowledge);
                var confirmed = new HashSet<Integer>();
                consumer.commitSync().forEach((p, error) -> error.ifPresentOrElse(System.err::println, () -> confirmed.add(p.partition())));
                outcomes.forEach((r, outcome) -> System.out.println(Driver.format(r) + " | " + outcomes.size() + " "
                    + r.deliveryCount().get() + " " + outcome + " " + confirmed.contains(r.partition())));
            }
            // While one of its leaders is dead, close uses up its time-out of 30 s, also with Kafka.
            consumer.close(Duration.ofSeconds(1));
        }
    }

    static AcknowledgeType outcome(ConsumerRecord<?, ?> r) {
        if (implicit) return AcknowledgeType.ACCEPT;
        if (r.offset() % 10 == 7) return AcknowledgeType.REJECT;
        return r.offset() % 10 == 3 && r.deliveryCount().get() == 1 ? AcknowledgeType.RELEASE : AcknowledgeType.ACCEPT;
    }
}

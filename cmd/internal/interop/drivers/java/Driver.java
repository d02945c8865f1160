import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** The driver of kafka-clients; the comment of package interop describes the protocol. */
public class Driver {
    static final BufferedReader input = new BufferedReader(new InputStreamReader(System.in, UTF_8));
    static final Map<String, Object> config = new HashMap<>();

    public static void main(String[] args) {
        config.put("bootstrap.servers", args[1]);
        try {
            if (args[0].equals("produce")) produce(args[2], args[3]);
            else consume(args[0], args[2], args[3]);
        } catch (Throwable e) {
            e.printStackTrace();
            System.exit(1);
        }
    }

    static void produce(String topic, String codec) throws Exception {
        config.put("compression.type", codec);
        try (var producer = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer())) {
            var sent = new ArrayList<Future<?>>();
            for (String line; (line = input.readLine()) != null; ) {
                if (line.isEmpty()) {
                    for (var future : sent) future.get();
                    sent.clear();
                    continue;
                }
                var f = line.split(" ");
                var record = new ProducerRecord<>(topic, null, Long.valueOf(f[2]), decode(f[3]), decode(f[4]));
                for (int i = 5; i < f.length; i += 2) record.headers().add(new String(decode(f[i]), UTF_8), decode(f[i + 1]));
                sent.add(producer.send(record));
            }
        }
    }

    static void consume(String verb, String topic, String argument) {
        if (verb.equals("group")) config.putAll(Map.of("group.id", argument, "auto.offset.reset", "earliest"));
        try (var consumer = new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            if (verb.equals("group")) {
                consumer.subscribe(List.of(topic));
            } else {
                var starts = new HashMap<TopicPartition, Long>();
                for (int p = 0; p < 3; p++) starts.put(new TopicPartition(topic, p), Long.valueOf(argument));
                consumer.assign(starts.keySet());
                if (verb.equals("time")) consumer.offsetsForTimes(starts).forEach((p, found) -> starts.put(p, found.offset()));
                starts.forEach((p, offset) -> consumer.seek(p, offset));
            }
            var ended = CompletableFuture.supplyAsync(() -> input.lines().count());
            while (!ended.isDone()) consumer.poll(Duration.ofMillis(100)).forEach(Driver::show);
        }
    }

    static void show(ConsumerRecord<byte[], byte[]> r) {
        var line = r.partition() + " " + r.offset() + " " + r.timestamp() + encode(r.key()) + encode(r.value());
        for (var h : r.headers()) line += encode(h.key().getBytes(UTF_8)) + encode(h.value());
        System.out.println(line);
    }

    static byte[] decode(String field) {
        return field.equals("-") ? null : HexFormat.of().parseHex(field.substring(1));
    }

    static String encode(byte[] data) {
        return data == null ? " -" : " x" + HexFormat.of().formatHex(data);
    }
}

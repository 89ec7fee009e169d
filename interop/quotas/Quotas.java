// A producer and a consumer that work as fast as their quotas allow. Prints `RATE NAME BYTES_PER_SECOND LONGEST_THROTTLE_MS` for each.

import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.Metric;
import org.apache.kafka.common.MetricName;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

public class Quotas {
    static final byte[] VALUE = new byte[1000];
    /** Records that wait for the consumer: more than it can read in time. */
    static final int BACKLOG = 20_000;
    /** The first seconds don't count, because an idle client may use a whole window at once. */
    static final long SKIPPED_MS = 4_000;
    static final long MEASURED_MS = 24_000;

    static String bootstrap;

    /** Counts the bytes that arrive within the measured time. */
    static class Meter {
        final long from = System.currentTimeMillis() + SKIPPED_MS;
        final AtomicLong bytes = new AtomicLong();

        boolean isRunning() {
            return System.currentTimeMillis() < from + MEASURED_MS;
        }

        void count(int records) {
            if (System.currentTimeMillis() >= from && isRunning()) bytes.addAndGet((long) records * VALUE.length);
        }

        void print(String name, Map<MetricName, ? extends Metric> metrics) {
            var longest = metrics.values().stream().filter(metric -> metric.metricName().name().equals(name + "-throttle-time-max")).findAny();
            System.out.println("RATE " + name + " " + bytes.get() * 1000 / MEASURED_MS + " " + longest.orElseThrow().metricValue());
        }
    }

    public static void main(String[] arguments) {
        bootstrap = arguments[0];
        try (var producer = producer("unlimited")) {
            for (int at = 0; at < BACKLOG; at++) producer.send(new ProducerRecord<>("backlog", 0, null, VALUE));
        }
        var consumed = CompletableFuture.runAsync(Quotas::consume);
        produce();
        consumed.join();
    }

    static Map<String, Object> properties(String clientId) {
        return new HashMap<>(Map.of("bootstrap.servers", bootstrap, "client.id", clientId));
    }

    static KafkaProducer<byte[], byte[]> producer(String clientId) {
        var properties = properties(clientId);
        properties.put("buffer.memory", 256 * 1024);
        return new KafkaProducer<>(properties, new ByteArraySerializer(), new ByteArraySerializer());
    }

    static void produce() {
        try (var producer = producer("limited")) {
            var meter = new Meter();
            while (meter.isRunning()) {
                producer.send(new ProducerRecord<>("written", 0, null, VALUE), (where, error) -> meter.count(error == null ? 1 : 0));
            }
            meter.print("produce", producer.metrics());
        }
    }

    static void consume() {
        var properties = properties("limited");
        properties.put("max.partition.fetch.bytes", 64 * 1024);
        try (var consumer = new KafkaConsumer<>(properties, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            var partition = new TopicPartition("backlog", 0);
            consumer.assign(List.of(partition));
            consumer.seek(partition, 0);
            var meter = new Meter();
            while (meter.isRunning()) meter.count(consumer.poll(Duration.ofMillis(100)).count());
            meter.print("fetch", consumer.metrics());
        }
    }
}

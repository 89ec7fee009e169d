// Run `java -cp 'libs/*' Orders.java produce`, then the same with `consume`.

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.errors.WakeupException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class Orders {
    static final String SERVERS = System.getenv().getOrDefault("MAINSTEM_BOOTSTRAP", "127.0.0.1:9092");

    public static void main(String[] args) throws Exception {
        if (args[0].equals("produce")) produce();
        else consume();
    }

    static void produce() throws Exception {
        try (var producer = new KafkaProducer<>(Map.of("bootstrap.servers", SERVERS), new StringSerializer(), new StringSerializer())) {
            for (String customer : List.of("ada", "bo", "chen")) {
                String order = "{\"customer\": \"%s\", \"app\": \"java\"}".formatted(customer);
                producer.send(new ProducerRecord<>("orders", customer, order)).get();
            }
        }
    }

    static void consume() {
        Map<String, Object> options =
            Map.of("bootstrap.servers", SERVERS, "group.id", "java", "auto.offset.reset", "earliest", "isolation.level", "read_committed", "enable.auto.commit", false);
        var closed = new CountDownLatch(1);
        try (var consumer = new KafkaConsumer<>(options, new StringDeserializer(), new StringDeserializer())) {
            Runtime.getRuntime().addShutdownHook(new Thread(() -> stop(consumer, closed)));
            consumer.subscribe(List.of("orders"));
            while (true) {
                var records = consumer.poll(Duration.ofSeconds(1));
                for (var record : records) System.out.println(record.partition() + " " + record.value()); // your work
                if (!records.isEmpty()) consumer.commitSync();
            }
        } catch (WakeupException stopped) {
            // Ctrl-C
        } finally {
            closed.countDown();
        }
    }

    /** The JVM ends when this returns, so it waits until the consumer has left its group. */
    static void stop(KafkaConsumer<?, ?> consumer, CountDownLatch closed) {
        consumer.wakeup();
        try {
            closed.await();
        } catch (InterruptedException interrupted) {
            Thread.currentThread().interrupt();
        }
    }
}

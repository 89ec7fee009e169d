// A quick and a slow producer, and a quick and a slow consumer. They run until stdin ends.

import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.serialization.*;

public class Clients {
    static volatile boolean isRunning = true;

    public static void main(String[] args) throws Exception {
        for (String pace : List.of("quick", "slow")) {
            new Thread(() -> produce(args[0], pace)).start();
            new Thread(() -> consume(args[0], pace)).start();
        }
        System.in.read();
        isRunning = false;
    }

    static void produce(String bootstrap, String pace) {
        Map<String, Object> config = Map.of("bootstrap.servers", bootstrap, "client.id", "java-producer-" + pace, "linger.ms", pace.equals("slow") ? 3000 : 0);
        try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            while (isRunning) {
                producer.send(new ProducerRecord<>("orders", "order"));
                work();
            }
        }
    }

    static void consume(String bootstrap, String pace) {
        String id = "java-consumer-" + pace;
        Map<String, Object> config = Map.of("bootstrap.servers", bootstrap, "client.id", id, "group.id", id, "max.poll.records", 1);
        try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("orders"));
            while (isRunning) {
                consumer.poll(Duration.ofMillis(pace.equals("slow") ? 1 : 200));
                if (pace.equals("slow")) work();
            }
        }
    }

    static void work() {
        java.util.concurrent.locks.LockSupport.parkNanos(200_000_000);
    }
}

// The Java client's part of check_contracts.py.

import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class Client {
    public static void main(String[] args) throws Exception {
        Map<String, Object> options = Map.of("bootstrap.servers", args[0], "linger.ms", 10_000, "auto.offset.reset", "earliest", "max.partition.fetch.bytes", 1);
        String topic = args[1];
        try (var producer = new KafkaProducer<>(options, new StringSerializer(), new StringSerializer())) {
            for (String batch : Arrays.copyOfRange(args, 2, args.length)) {
                var results = Arrays.stream(batch.split(" ")).map(value -> producer.send(new ProducerRecord<>(topic, value))).toList();
                producer.flush();
                for (var result : results) {
                    try {
                        result.get();
                    } catch (ExecutionException error) {
                        System.out.println("error " + error.getCause());
                    }
                }
            }
        }
        try (var consumer = new KafkaConsumer<>(options, new StringDeserializer(), new StringDeserializer())) {
            consumer.assign(List.of(new TopicPartition(topic, 0)));
            while (true) {
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    System.out.println("read " + record.offset());
                    if (record.value().equals(args[args.length - 1])) return;
                }
            }
        }
    }
}

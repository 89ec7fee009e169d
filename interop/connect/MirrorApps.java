// The applications that move in check_mirror.py. Usage: MirrorApps BOOTSTRAP copy | count STATE_DIR | epochs TOPIC COUNT | first TOPIC GROUP

import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.kstream.Produced;

public class MirrorApps {
    static final Properties settings = new Properties();

    public static void main(String[] words) throws Exception {
        settings.put("bootstrap.servers", words[0]);
        switch (words[1]) {
            case "copy" -> copy();
            case "count" -> count(words[2]);
            case "epochs" -> epochs(new TopicPartition(words[2], 0), Integer.parseInt(words[3]));
            default -> first(words[2], words[3]);
        }
    }

    static KafkaConsumer<String, String> consumer(String group, String reset) {
        var own = new Properties();
        own.putAll(settings);
        own.putAll(Map.of("group.id", group, "enable.auto.commit", false, "isolation.level", "read_committed", "auto.offset.reset", reset, "session.timeout.ms", 6000));
        return new KafkaConsumer<>(own, new StringDeserializer(), new StringDeserializer());
    }

    /** Copies orders to copies in transactions, and aborts every fifth. After an error it ends, and the script starts it again. */
    static void copy() {
        var consumer = consumer("copier", "earliest");
        settings.put("transactional.id", "copier");
        var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        producer.initTransactions();
        consumer.subscribe(List.of("orders"));
        for (int count = 1; ; ) {
            var records = consumer.poll(Duration.ofMillis(200));
            if (records.isEmpty()) continue;
            producer.beginTransaction();
            records.forEach(it -> producer.send(new ProducerRecord<>("copies", it.key(), it.value())));
            producer.sendOffsetsToTransaction(records.nextOffsets(), consumer.groupMetadata());
            if (count++ % 5 > 0) {
                producer.commitTransaction();
            } else {
                producer.flush();
                producer.abortTransaction();
                records.partitions().forEach(it -> consumer.seek(it, records.records(it).get(0).offset()));
            }
        }
    }

    /** Counts the orders by their last digit, which needs a repartition topic and a changelog. */
    static void count(String stateDir) {
        settings.putAll(Map.of("application.id", "counter", "processing.guarantee", "exactly_once_v2", "state.dir", stateDir, "commit.interval.ms", 300));
        settings.putAll(Map.of("default.key.serde", Serdes.StringSerde.class, "default.value.serde", Serdes.StringSerde.class, "session.timeout.ms", 6000));
        settings.put("dsl.store.suppliers.class", "org.apache.kafka.streams.state.BuiltInDslStoreSuppliers$InMemoryDslStoreSuppliers");
        var builder = new StreamsBuilder();
        builder.<String, String>stream("orders").groupBy((key, value) -> value.substring(value.length() - 1)).count()
            .toStream().mapValues(String::valueOf).to("counts", Produced.with(Serdes.String(), Serdes.String()));
        var streams = new KafkaStreams(builder.build(), settings);
        streams.setStateListener((state, old) -> { if (state == KafkaStreams.State.ERROR) Runtime.getRuntime().halt(1); });
        Runtime.getRuntime().addShutdownHook(new Thread(() -> streams.close(Duration.ofSeconds(30))));
        streams.start();
    }

    /** Raises a partition's leader epoch by electing its replicas in turn. */
    static void epochs(TopicPartition partition, int count) throws Exception {
        try (var admin = Admin.create(settings)) {
            var replicas = new ArrayList<>(List.of(1, 2, 3));
            for (int done = 0; done < count; ) {
                Collections.rotate(replicas, 1);
                admin.alterPartitionReassignments(Map.of(partition, Optional.of(new NewPartitionReassignment(replicas)))).all().get();
                var result = admin.electLeaders(org.apache.kafka.common.ElectionType.PREFERRED, Set.of(partition)).partitions().get();
                if (result.get(partition).isEmpty()) done++;
            }
        }
    }

    /** Prints the first two offsets that the group gets. */
    static void first(String topic, String group) {
        try (var consumer = consumer(group, "none")) {
            consumer.subscribe(List.of(topic));
            var offsets = new ArrayList<Long>();
            while (offsets.size() < 2) consumer.poll(Duration.ofSeconds(1)).forEach(it -> offsets.add(it.offset()));
            System.out.println(offsets.get(0) + " " + offsets.get(1));
        }
    }
}

// The load from Java's clients. history.py describes what it prints. Usage: java Load.java BOOTSTRAP

import java.time.Duration;
import java.util.Arrays;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.stream.Collectors;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class Load {
    private static final String PLAIN = "java-plain";
    private static final String COPY = "java-copy";
    private static final int PARTITIONS = 3;
    private static final Duration POLL = Duration.ofMillis(100);

    private static String bootstrap;
    private static volatile boolean draining;

    private interface Work {
        void run() throws Exception;
    }

    public static void main(String[] arguments) throws Exception {
        bootstrap = arguments[0];
        for (Work work : List.<Work>of(Load::produce, Load::copy, () -> read("a"), () -> read("b"), Load::mark)) {
            new Thread(() -> {
                try {
                    work.run();
                } catch (Throwable error) {
                    error.printStackTrace();
                    note("failed", error);
                }
            }).start();
        }
        System.in.read();
        draining = true;
        System.in.readAllBytes();
        synchronized (Load.class) {
            Runtime.getRuntime().halt(0);
        }
    }

    private static synchronized void note(Object... words) {
        String line = Arrays.stream(words).map(String::valueOf).collect(Collectors.joining(" "));
        System.out.println(System.currentTimeMillis() + " " + line.replace('\n', ' '));
    }

    /** Short backoffs, so that a gap shows the cluster more than the client. */
    private static Map<String, Object> properties(Map<String, Object> own) {
        Map<String, Object> all = new HashMap<>(own);
        all.putAll(Map.of("bootstrap.servers", bootstrap, "reconnect.backoff.max.ms", 500, "retry.backoff.max.ms", 200));
        return all;
    }

    private static KafkaProducer<String, String> producer(Map<String, Object> own) {
        return new KafkaProducer<>(properties(own), new StringSerializer(), new StringSerializer());
    }

    private static KafkaConsumer<String, String> consumer(String group) {
        Map<String, Object> own = Map.of("group.id", group, "auto.offset.reset", "earliest", "enable.auto.commit", false,
                "isolation.level", "read_committed", "session.timeout.ms", 10_000, "heartbeat.interval.ms", 1000);
        return new KafkaConsumer<>(properties(own), new StringDeserializer(), new StringDeserializer());
    }

    private static void produce() throws InterruptedException {
        var producer = producer(Map.of("enable.idempotence", true, "delivery.timeout.ms", Integer.MAX_VALUE, "max.block.ms", 600_000));
        int number = 0;
        for (; !draining; number++) {
            String value = Integer.toString(number);
            producer.send(new ProducerRecord<>(PLAIN, number % PARTITIONS, null, value), (stored, error) -> {
                if (error != null) {
                    note("failed", error);
                } else {
                    note("acked", stored.partition(), stored.offset(), value);
                }
            });
            Thread.sleep(10);
        }
        producer.flush();
        note("sent", number);
    }

    /** Starts anew after any error, as an application would. */
    private static void copy() throws InterruptedException {
        int number = 0;
        while (true) {
            var producer = producer(Map.of("transactional.id", "java-copier"));
            try (var member = consumer("java-copier")) {
                producer.initTransactions();
                member.subscribe(List.of(PLAIN));
                while (true) {
                    Thread.sleep(POLL.toMillis());
                    var records = member.poll(POLL);
                    if (!records.isEmpty()) {
                        transact(producer, member, records, ++number);
                    }
                }
            } catch (KafkaException error) {
                note("error", "copier", error, error.getCause());
                Thread.sleep(POLL.toMillis());
            }
            producer.close(Duration.ZERO);
        }
    }

    private static void transact(
            KafkaProducer<String, String> producer, KafkaConsumer<String, String> member, ConsumerRecords<String, String> records, int number) {
        producer.beginTransaction();
        for (var record : records) {
            producer.send(new ProducerRecord<>(COPY, record.partition(), null, record.value() + "@" + number));
        }
        producer.sendOffsetsToTransaction(records.nextOffsets(), member.groupMetadata());
        if (number % 4 != 0) {
            note("committing", number, records.count());
            producer.commitTransaction();
            note("committed", number);
            return;
        }
        // An abort drops what hasn't been sent, and the log must have aborted records.
        producer.flush();
        producer.abortTransaction();
        note("aborted", number);
        // The copy now depends on the offsets of the transactions: a lost one doubles records, and an aborted one skips them.
        var committed = member.committed(member.assignment());
        for (TopicPartition partition : member.assignment()) {
            OffsetAndMetadata found = committed.get(partition);
            member.seek(partition, found == null ? 0 : found.offset());
        }
    }

    private static void read(String name) {
        var member = consumer("java-readers");
        member.subscribe(List.of(PLAIN, COPY), new ConsumerRebalanceListener() {
            @Override
            public void onPartitionsRevoked(Collection<TopicPartition> partitions) { }

            @Override
            public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
                note("assigned", name);
            }
        });
        long due = 0;
        while (true) {
            for (var record : member.poll(POLL)) {
                note("read", name, record.topic(), record.partition(), record.offset(), record.value());
            }
            if (System.currentTimeMillis() > due) {
                member.commitAsync();
                due = System.currentTimeMillis() + 500;
            }
        }
    }

    private static void mark() throws InterruptedException {
        var member = consumer("java-marks");
        var partition = new TopicPartition(PLAIN, 0);
        for (long offset = 0; ; Thread.sleep(50)) {
            try {
                if (offset > 0) {
                    OffsetAndMetadata found = member.committed(Set.of(partition)).get(partition);
                    note("fetched", found == null ? -1 : found.offset());
                }
                member.commitSync(Map.of(partition, new OffsetAndMetadata(offset + 1)));
                note("marked", ++offset);
            } catch (KafkaException error) {
                note("error", "marks", error);
            }
        }
    }
}

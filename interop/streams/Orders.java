import java.time.Duration;
import java.util.*;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.*;

/**
 * Joins orders with payments exactly once: see ../README.md. Usage:
 *
 * <ul>
 * <li>{@code Orders BOOTSTRAP fill} creates the topics, and writes the orders and payments.
 * <li>{@code Orders BOOTSTRAP join STATE PROTOCOL} joins them, prints {@code JOINED} after every hundred pairs, and checks the results at the end. It can
 * be killed at any time: the next start continues. With the group protocol {@code streams}, it first prints the group's {@code COORDINATOR}.
 * </ul>
 */
public class Orders {
    static final int ORDERS = 40_000, CUSTOMERS = 50, BLOCK = 1_000, PARTITIONS = 3;
    static final List<String> INPUT = List.of("orders", "payments"), OUTPUT = List.of("paid", "totals");
    static final String APPLICATION = "paid-orders";
    static final Duration LIMIT = Duration.ofSeconds(180);

    static String customer(int order) {
        return "customer-" + order % CUSTOMERS;
    }

    static long amount(int order) {
        return 1 + order * 7_919L % 1_000;
    }

    /** A fifth of the orders is never paid. */
    static boolean isPaid(int order) {
        return order % 5 != 0;
    }

    /** Sends a block of orders and payments. The payments have another sequence than the orders. */
    static void send(Producer<String, String> producer, int block, String note) {
        for (int at = block * BLOCK; at < (block + 1) * BLOCK; at++) {
            producer.send(new ProducerRecord<>("orders", "" + at, customer(at) + " " + amount(at) + note));
            int payment = (int) (at * 7L % ORDERS);
            if (isPaid(payment)) producer.send(new ProducerRecord<>("payments", "" + payment, "paid" + note));
        }
    }

    static void fill(String bootstrap) throws Exception {
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", bootstrap))) {
            List<NewTopic> topics = new ArrayList<>();
            for (List<String> names : List.of(INPUT, OUTPUT)) for (String name : names) topics.add(new NewTopic(name, PARTITIONS, (short) -1));
            admin.createTopics(topics).all().get(30, TimeUnit.SECONDS);
        }
        Map<String, Object> config = Map.of("bootstrap.servers", bootstrap, "transactional.id", "fill", "linger.ms", "5");
        try (Producer<String, String> producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            producer.initTransactions();
            for (int block = 0; block < ORDERS / BLOCK; block++) {
                if (block % 4 == 0) {
                    producer.beginTransaction();
                    send(producer, block, " aborted");
                    producer.flush();
                    producer.abortTransaction();
                }
                producer.beginTransaction();
                send(producer, block, "");
                producer.commitTransaction();
            }
        }
    }

    /** Writes each paid order to `paid`, and the new total of its customer to `totals`. */
    static Topology topology(Runnable atFirstPair) {
        StreamsBuilder builder = new StreamsBuilder();
        KStream<String, String> orders = builder.stream("orders"), payments = builder.stream("payments");
        int[] joined = {0};
        KStream<String, String> paid = orders.join(payments, (order, payment) -> order + " " + payment,
            JoinWindows.ofTimeDifferenceWithNoGrace(Duration.ofDays(1)), StreamJoined.with(Serdes.String(), Serdes.String(), Serdes.String()));
        paid.peek((order, value) -> {
            synchronized (joined) {
                if (joined[0] == 0) atFirstPair.run();
                if (++joined[0] % 100 == 0) System.out.println("JOINED");
            }
        }).to("paid");
        paid.groupBy((order, value) -> value.split(" ")[0])
            .aggregate(() -> "0", (customer, value, total) -> "" + (Long.parseLong(total) + Long.parseLong(value.split(" ")[1])))
            .toStream().to("totals");
        return builder.build();
    }

    /** Fails unless the group is a streams group. */
    static void printCoordinator(String bootstrap) {
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", bootstrap))) {
            var groups = admin.describeStreamsGroups(List.of(APPLICATION)).all().toCompletionStage().toCompletableFuture().join();
            System.out.println("COORDINATOR " + groups.get(APPLICATION).coordinator().port());
        }
    }

    static KafkaStreams streams(String bootstrap, String state, String protocol) {
        Properties config = new Properties();
        config.putAll(Map.of("application.id", APPLICATION, "bootstrap.servers", bootstrap, "state.dir", state,
            "processing.guarantee", "exactly_once_v2", "num.stream.threads", "2",
            // Every update is written, so a record that is processed twice shows.
            "statestore.cache.max.bytes", "0",
            "group.protocol", protocol, "auto.offset.reset", "earliest"));
        boolean isClassic = protocol.equals("classic");
        // After a kill, the next start replaces a static member at once. A streams group would refuse it until the old session ends.
        if (isClassic) config.put("group.instance.id", "one");
        config.put("default.key.serde", Serdes.StringSerde.class);
        config.put("default.value.serde", Serdes.StringSerde.class);
        KafkaStreams streams = new KafkaStreams(topology(isClassic ? () -> { } : () -> printCoordinator(bootstrap)), config);
        streams.setUncaughtExceptionHandler(error -> {
            error.printStackTrace();
            return StreamThreadExceptionResponse.SHUTDOWN_CLIENT;
        });
        return streams;
    }

    /** The committed results so far. */
    static class Results {
        final Map<String, String> paid = new HashMap<>();
        final Map<String, Long> totals = new HashMap<>();
        final Map<String, Integer> updates = new HashMap<>();
        int records = 0;

        void read(Consumer<String, String> consumer) {
            for (ConsumerRecord<String, String> record : consumer.poll(Duration.ofMillis(100))) {
                records++;
                if (record.topic().equals("paid")) {
                    must(paid.put(record.key(), record.value()) == null, "order " + record.key() + " was joined twice");
                } else {
                    totals.merge(record.key(), Long.parseLong(record.value()), Math::max);
                    updates.merge(record.key(), 1, Integer::sum);
                }
            }
        }
    }

    static Results expected() {
        Results expected = new Results();
        for (int order = 0; order < ORDERS; order++) {
            if (!isPaid(order)) continue;
            expected.records += 2;
            expected.paid.put("" + order, customer(order) + " " + amount(order) + " paid");
            expected.totals.merge(customer(order), amount(order), Long::sum);
            expected.updates.merge(customer(order), 1, Integer::sum);
        }
        return expected;
    }

    static void join(String bootstrap, String state, String protocol) {
        Results expected = expected(), results = new Results();
        Map<String, Object> config = Map.of("bootstrap.servers", bootstrap, "isolation.level", "read_committed", "auto.offset.reset", "earliest");
        KafkaStreams streams = streams(bootstrap, state, protocol);
        try (Consumer<String, String> consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            List<TopicPartition> partitions = new ArrayList<>();
            for (String topic : OUTPUT) for (int at = 0; at < PARTITIONS; at++) partitions.add(new TopicPartition(topic, at));
            consumer.assign(partitions);
            streams.start();
            long end = System.nanoTime() + LIMIT.toNanos();
            while (results.records < expected.records) {
                must(System.nanoTime() < end, results.records + " of " + expected.records + " results after " + LIMIT);
                must(!streams.state().hasStartedOrFinishedShuttingDown(), "Kafka Streams stopped");
                results.read(consumer);
            }
            // Now nothing writes any more, so whatever follows is there already.
            must(streams.close(Duration.ofSeconds(60)), "Kafka Streams doesn't stop");
            Map<TopicPartition, Long> ends = consumer.endOffsets(partitions);
            while (partitions.stream().anyMatch(partition -> consumer.position(partition) < ends.get(partition))) {
                must(System.nanoTime() < end, "the results can't be read to their end");
                results.read(consumer);
            }
        }
        must(results.paid.equals(expected.paid), "wrong orders were joined");
        must(results.updates.equals(expected.updates), "wrong number of updates: " + results.updates);
        must(results.totals.equals(expected.totals), "wrong totals: " + results.totals);
        System.out.println("CHECK joined orders=" + results.paid.size() + " customers=" + results.totals.size());
    }

    static void must(boolean holds, String what) {
        if (!holds) throw new IllegalStateException(what);
    }

    public static void main(String[] args) {
        try {
            if (args[1].equals("fill")) fill(args[0]);
            else join(args[0], args[2], args[3]);
            System.exit(0);
        } catch (Throwable error) {
            error.printStackTrace();
            // Don't wait for the threads of Kafka Streams.
            Runtime.getRuntime().halt(1);
        }
    }
}

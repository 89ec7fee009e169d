import java.time.Duration;
import java.util.*;
import java.util.concurrent.Callable;
import java.util.stream.LongStream;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.GroupState;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.Consumed;

/** A consumer group and a streams group whose members stay through all swaps, and a share group with unfinished records. */
class Groups implements AutoCloseable {
    static final String CONSUMER = "swap-consumer", STREAMS = "swap-streams", QUEUE = "swap-queue", INPUT = "swap-input";
    static final int QUEUED = 12;
    final Admin admin;
    final KafkaConsumer<byte[], byte[]> member = Swap.consumer(CONSUMER, "consumer");
    final KafkaStreams streams;
    final Map<String, String> members;
    int round = 0;

    Groups(Admin admin) throws Exception {
        this.admin = admin;
        Swap.get(admin.createTopics(List.of(Swap.topic(INPUT, 2), Swap.topic(QUEUE, 1))).all());
        Swap.configure(admin, ConfigResource.Type.GROUP, QUEUE, "share.auto.offset.reset", "earliest");
        try (var producer = Swap.producer("none", false)) {
            Swap.send(producer, QUEUE, QUEUED);
        }
        member.subscribe(new SubscriptionPattern("swap-in.*"));
        var topology = new StreamsBuilder();
        topology.stream(INPUT, Consumed.with(Serdes.ByteArray(), Serdes.ByteArray())).foreach((key, value) -> { });
        streams = new KafkaStreams(topology.build(), new StreamsConfig(Map.of("bootstrap.servers", Swap.boot, "application.id", STREAMS,
            "group.protocol", "streams", "commit.interval.ms", "100", "reconnect.backoff.max.ms", "200")));
        streams.start();
        work();
        await("stable groups", () -> consumerGroup().groupState() == GroupState.STABLE && streamsGroup().groupState() == GroupState.STABLE);
        members = members();
    }

    /** The groups must work, without a rebalance. That needs the same hash of their topics on both systems. */
    void goOn() throws Exception {
        round++;
        work();
        Swap.compare(new TreeMap<>(members), members());
        Swap.report("groups", "round", round);
    }

    static void await(String what, Callable<Boolean> holds) throws Exception {
        for (long end = System.currentTimeMillis() + 60_000; !holds.call(); Thread.sleep(50))
            Swap.must(System.currentTimeMillis() < end, "waited a minute for " + what);
    }

    void work() throws Exception {
        try (var producer = Swap.producer("none", false)) {
            Swap.send(producer, INPUT, 10);
        }
        takeFromQueue();
        await("the commits of " + CONSUMER, () -> {
            if (!member.poll(Duration.ofMillis(100)).isEmpty()) member.commitSync();
            return Swap.committed(admin, CONSUMER) == 10 * (round + 1);
        });
        await("the commits of " + STREAMS, () -> Swap.committed(admin, STREAMS) == 10 * (round + 1));
    }

    /** Each round accepts or rejects every third record, and releases the rest. */
    void takeFromQueue() throws Exception {
        Map<String, Object> config = Map.of("bootstrap.servers", Swap.boot, "group.id", QUEUE, "share.acknowledgement.mode", "explicit");
        try (var worker = new KafkaShareConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            worker.subscribe(List.of(QUEUE));
            List<Long> offsets = new ArrayList<>();
            for (var record : worker.poll(Duration.ofSeconds(60))) {
                offsets.add(record.offset());
                Swap.must(record.deliveryCount().orElseThrow() == round + 1, "in round " + round + ", the queue delivers " + record);
                var last = record.offset() % 2 == 0 ? AcknowledgeType.ACCEPT : AcknowledgeType.REJECT;
                worker.acknowledge(record, record.offset() % 3 == round ? last : AcknowledgeType.RELEASE);
            }
            var expected = LongStream.range(0, QUEUED).filter(offset -> offset % 3 >= round).boxed().toList();
            Swap.must(offsets.equals(expected), "the queue delivers " + offsets + " instead of " + expected);
            worker.commitSync().values().forEach(error -> Swap.must(error.isEmpty(), "an acknowledgement failed: " + error));
        }
    }

    ConsumerGroupDescription consumerGroup() throws Exception {
        return Swap.get(admin.describeConsumerGroups(List.of(CONSUMER)).all()).get(CONSUMER);
    }

    StreamsGroupDescription streamsGroup() throws Exception {
        return Swap.get(admin.describeStreamsGroups(List.of(STREAMS)).all()).get(STREAMS);
    }

    TreeMap<String, String> members() throws Exception {
        var group = streamsGroup();
        var tasks = group.members().stream().map(one -> List.of(one.memberId(), one.memberEpoch(), one.processId(), one.assignment())).toList();
        return new TreeMap<>(Map.of(CONSUMER, consumerGroup().toString(), STREAMS, group.groupEpoch() + " " + group.subtopologies() + tasks));
    }

    /** The share group's description, configuration, start offset and lag. */
    static String queue(Admin admin) throws Exception {
        var offsets = Swap.get(admin.listShareGroupOffsets(Map.of(QUEUE, new ListShareGroupOffsetsSpec())).partitionsToOffsetInfo(QUEUE));
        return Swap.get(admin.describeShareGroups(List.of(QUEUE)).all()) + " " + Swap.set(admin, ConfigResource.Type.GROUP, QUEUE) + offsets;
    }

    @Override
    public void close() {
        streams.close();
        member.close();
    }
}

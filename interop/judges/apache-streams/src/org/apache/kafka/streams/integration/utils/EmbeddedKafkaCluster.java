package org.apache.kafka.streams.integration.utils;

import java.util.Arrays;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;

import judges.OneNode;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.ListTopicsOptions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.TopicExistsException;
import org.apache.kafka.common.errors.UnknownTopicOrPartitionException;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.common.test.api.ClusterConfig;
import org.apache.kafka.server.util.MockTime;
import org.apache.kafka.test.TestUtils;

/**
 * The cluster of the tests of Kafka Streams. They look it up by this name, so it must come before Apache Kafka's class of the same name in the
 * class path.
 *
 * <p>There is one node, in a process of its own, however many brokers the test asks for. Every topic has one replica.
 */
public class EmbeddedKafkaCluster {
    private static final Map<String, String> DEFAULTS = Map.of(
        "group.min.session.timeout.ms", "0",
        "group.initial.rebalance.delay.ms", "0",
        "group.streams.min.session.timeout.ms", "100",
        "group.streams.min.heartbeat.interval.ms", "100",
        "log.cleaner.dedupe.buffer.size", "2097152",
        "offsets.topic.num.partitions", "5",
        "transaction.state.log.num.partitions", "5");

    /** The tests take the timestamps of records from here. The node has its own clock. */
    public final MockTime time;

    private final OneNode node;

    public EmbeddedKafkaCluster(int brokers) {
        this(brokers, new Properties());
    }

    public EmbeddedKafkaCluster(int brokers, Properties config) {
        this(brokers, config, Map.of());
    }

    public EmbeddedKafkaCluster(int brokers, Properties config, long timeMs) {
        this(brokers, config, Map.of(), timeMs, System.nanoTime());
    }

    public EmbeddedKafkaCluster(int brokers, Properties config, Map<Integer, Map<String, String>> overrides) {
        this(brokers, config, overrides, System.currentTimeMillis(), System.nanoTime());
    }

    public EmbeddedKafkaCluster(int brokers, Properties config, Map<Integer, Map<String, String>> overrides, long timeMs, long timeNs) {
        Map<String, String> all = new HashMap<>(DEFAULTS);
        config.forEach((name, value) -> all.put(name.toString(), value.toString()));
        node = new OneNode(ClusterConfig.defaultBuilder().setServerProperties(all).setPerServerProperties(overrides).build());
        time = new MockTime(timeMs, timeNs);
    }

    public void start() {
        node.start();
    }

    public void stop() {
        call(() -> {
            node.delete();
            return null;
        });
    }

    public String bootstrapServers() {
        return node.bootstrapServers();
    }

    public boolean sslEnabled() {
        return false;
    }

    // Topics

    public void createTopics(String... topics) {
        for (String topic : topics) {
            createTopic(topic);
        }
    }

    public void createTopic(String topic) {
        createTopic(topic, 1);
    }

    public void createTopic(String topic, int partitions) {
        createTopic(topic, partitions, 1);
    }

    public void createTopic(String topic, int partitions, int replicas) {
        createTopic(topic, partitions, replicas, Map.of());
    }

    public void createTopic(String topic, int partitions, int replicas, Map<String, String> configs) {
        NewTopic created = new NewTopic(topic, partitions, (short) 1).configs(configs);
        admin(admin -> unless(TopicExistsException.class, () -> admin.createTopics(List.of(created)).all().get()));
    }

    public void deleteTopic(String topic) {
        deleteTopics(topic);
    }

    public void deleteTopics(String... topics) {
        delete(Arrays.asList(topics));
    }

    public void deleteAllTopics() {
        delete(admin(admin -> admin.listTopics().names().get()));
    }

    private void delete(Collection<String> topics) {
        admin(admin -> unless(UnknownTopicOrPartitionException.class, () -> admin.deleteTopics(topics).all().get()));
    }

    public Set<String> getAllTopicsInCluster() {
        return admin(admin -> admin.listTopics(new ListTopicsOptions().listInternal(true)).names().get());
    }

    public void waitForRemainingTopics(long timeoutMs, String... topics) throws InterruptedException {
        TestUtils.waitForCondition(() -> getAllTopicsInCluster().equals(Set.of(topics)), timeoutMs, () -> "there are only " + Arrays.toString(topics));
    }

    /** The configuration that the topic doesn't inherit. */
    public Properties getLogConfig(String topic) {
        ConfigResource resource = new ConfigResource(ConfigResource.Type.TOPIC, topic);
        Properties own = new Properties();
        for (ConfigEntry entry : admin(admin -> admin.describeConfigs(Set.of(resource)).all().get().get(resource)).entries()) {
            if (entry.source() == ConfigEntry.ConfigSource.DYNAMIC_TOPIC_CONFIG) {
                own.put(entry.name(), entry.value());
            }
        }
        return own;
    }

    // Streams groups

    public void setGroupSessionTimeout(String group, int timeoutMs) {
        configure(group, "streams.session.timeout.ms", timeoutMs);
    }

    public void setGroupHeartbeatTimeout(String group, int intervalMs) {
        configure(group, "streams.heartbeat.interval.ms", intervalMs);
    }

    public void setGroupStandbyReplicas(String group, int replicas) {
        configure(group, "streams.num.standby.replicas", replicas);
    }

    public void setGroupStreamsInitialRebalanceDelay(String group, int delayMs) {
        configure(group, "streams.initial.rebalance.delay.ms", delayMs);
    }

    private void configure(String group, String name, int value) {
        ConfigResource resource = new ConfigResource(ConfigResource.Type.GROUP, group);
        AlterConfigOp change = new AlterConfigOp(new ConfigEntry(name, "" + value), AlterConfigOp.OpType.SET);
        admin(admin -> admin.incrementalAlterConfigs(Map.of(resource, List.of(change))).all().get());
    }

    // Clients

    public Admin createAdminClient() {
        return Admin.create(new HashMap<>(clientDefaultConfig()));
    }

    public Map<String, String> clientDefaultConfig() {
        return new HashMap<>(Map.of("bootstrap.servers", bootstrapServers()));
    }

    public void produce(Map<String, Object> config, String topic, Integer partition, String key, String value) {
        try (KafkaProducer<byte[], byte[]> producer = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer())) {
            call(() -> producer.send(new ProducerRecord<>(topic, partition, bytes(key), bytes(value))).get());
        }
    }

    private static byte[] bytes(String text) {
        return text == null ? null : text.getBytes();
    }

    public KafkaConsumer<byte[], byte[]> createConsumer(Map<String, Object> config) {
        Map<String, Object> all = new HashMap<>(clientDefaultConfig());
        all.putAll(Map.of("group.id", UUID.randomUUID().toString(), "enable.auto.commit", "false", "auto.offset.reset", "earliest"));
        all.putAll(config);
        return new KafkaConsumer<>(all, new ByteArrayDeserializer(), new ByteArrayDeserializer());
    }

    public KafkaConsumer<byte[], byte[]> createConsumerAndSubscribeTo(Map<String, Object> config, String... topics) {
        KafkaConsumer<byte[], byte[]> consumer = createConsumer(config);
        consumer.subscribe(List.of(topics));
        return consumer;
    }

    public KafkaConsumer<byte[], byte[]> createConsumerAndSubscribeTo(Map<String, Object> config, ConsumerRebalanceListener listener, String... topics) {
        KafkaConsumer<byte[], byte[]> consumer = createConsumer(config);
        consumer.subscribe(List.of(topics), listener);
        return consumer;
    }

    // Requests

    private interface Request<T> {
        T send(Admin admin) throws Exception;
    }

    private <T> T admin(Request<T> request) {
        try (Admin admin = createAdminClient()) {
            return call(() -> request.send(admin));
        }
    }

    /** Ignores one kind of error. */
    private static Void unless(Class<? extends Exception> expected, Callable<?> request) throws Exception {
        try {
            request.call();
        } catch (ExecutionException e) {
            if (!expected.isInstance(e.getCause())) {
                throw e;
            }
        }
        return null;
    }

    private static <T> T call(Callable<T> request) {
        try {
            return request.call();
        } catch (RuntimeException e) {
            throw e;
        } catch (Exception e) {
            throw new IllegalStateException(e);
        }
    }
}

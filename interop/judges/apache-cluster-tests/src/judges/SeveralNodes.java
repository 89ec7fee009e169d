package judges;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.util.Collection;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.stream.Collectors;
import java.util.stream.IntStream;

import kafka.server.ControllerServer;
import kafka.server.KafkaBroker;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.FeatureUpdate;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.requests.MetadataRequest;
import org.apache.kafka.common.requests.MetadataResponse;
import org.apache.kafka.common.test.api.ClusterConfig;
import org.apache.kafka.common.test.api.TestKitDefaults;
import org.apache.kafka.metadata.LeaderAndIsr;
import org.apache.kafka.metadata.LeaderRecoveryState;
import org.apache.kafka.server.IntegrationTestUtils;

/**
 * A cluster of Mainstem with a node for each broker that the test asks for. The first three are the voters.
 *
 * <p>In Apache Kafka's tests, the controller outlives all brokers. So a test that has fewer than three brokers, or stops two of the first
 * three, gets three more nodes as voters. They are brokers too, so its topics are assigned to the others.
 */
public final class SeveralNodes extends Cluster {
    private static final int VOTERS = 3;
    /** The tests that need a controller while two of the first three brokers are stopped, or a broker that isn't a voter. */
    private static final Set<String> NEED_SEPARATE_VOTERS = Set.of(
        "testAllTopicPartition",
        "testAsyncSubscribeWhenTopicUnavailable",
        "testClassicSubscribeWhenTopicUnavailable",
        "testDescribeAtMinIsrPartitions",
        "testElrMemberCanBeElected",
        "testElrMemberShouldBeKickOutWhenUncleanShutdown",
        "testHighWatermarkShouldNotAdvanceIfUnderMinIsr",
        "testLastKnownLeaderShouldBeElectedIfEmptyElr",
        "testPathToJsonFile",
        "testTopicPartition",
        "testUnregister");
    /** These tests expect that a crash may lose acknowledged records. With the default durability it can't, so a replica stays eligible. */
    private static final Set<String> NEED_PAGE_CACHE = Set.of(
        "testElrMemberShouldBeKickOutWhenUncleanShutdown",
        "testLastKnownLeaderShouldBeElectedIfEmptyElr");
    /** These tests list all topics or elect their leaders, and expect only their own. */
    private static final Set<String> NEED_NO_TOPICS = Set.of(
        "testAllTopicPartition",
        "testAllTopicsRequest",
        "testDescribeAtMinIsrPartitions",
        "testDescribeUnderMinIsrPartitions",
        "testDescribeUnderMinIsrPartitionsMixed",
        "testDescribeUnderReplicatedPartitions");
    private static final String URLS_TOPIC = "mainstem.nodes";
    /** The tests expect these, and a member of a cluster has other defaults. */
    private static final Map<String, String> KAFKAS_DEFAULTS = Map.of(
        "default.replication.factor", "1",
        "min.insync.replicas", "1",
        "broker.session.timeout.ms", "9000");

    private final boolean hasSeparateVoters;
    private final boolean needsNoTopics;
    private final List<Node> voters;

    public SeveralNodes(String test, ClusterConfig config) {
        super(config, config.numBrokers());
        hasSeparateVoters = brokers.size() < VOTERS || NEED_SEPARATE_VOTERS.contains(test);
        needsNoTopics = NEED_NO_TOPICS.contains(test);
        voters = hasSeparateVoters
            ? IntStream.range(0, VOTERS).mapToObj(index -> new Node(TestKitDefaults.CONTROLLER_ID_OFFSET + index, config)).toList()
            : brokers.subList(0, VOTERS);
        for (Node node : nodes()) {
            KAFKAS_DEFAULTS.forEach(node.properties::putIfAbsent);
            node.properties.put("durability", NEED_PAGE_CACHE.contains(test) ? "page-cache" : "disk");
            node.properties.put("listeners", clientListener().value() + "://localhost:" + node.port);
        }
    }

    @Override
    List<Node> voters() {
        return voters;
    }

    /** A member has no format step that could take feature levels, so they are lowered after the start. */
    @Override
    public void start() {
        super.start();
        config().features().forEach((feature, level) -> {
            try (Admin admin = admin()) {
                var update = new FeatureUpdate(level, FeatureUpdate.UpgradeType.SAFE_DOWNGRADE);
                admin.updateFeatures(Map.of(feature.featureName(), update)).all().toCompletionStage().toCompletableFuture().join();
            }
        });
        if (needsNoTopics) {
            deleteUrls();
        }
    }

    /** A node that hasn't stored its URLs yet would create their topic again. */
    private void deleteUrls() {
        var partition = new TopicPartition(URLS_TOPIC, 0);
        await("all nodes have the topic of URLs", () -> nodes().stream().noneMatch(node -> partitions(node, URLS_TOPIC).isEmpty()));
        try (Admin admin = admin()) {
            await("all nodes have stored their URLs", () ->
                admin.listOffsets(Map.of(partition, OffsetSpec.latest())).partitionResult(partition).get().offset() >= nodes().size());
            admin.deleteTopics(List.of(URLS_TOPIC)).all().toCompletionStage().toCompletableFuture().join();
        }
        await("no node has the topic of URLs", () -> nodes().stream().allMatch(node -> partitions(node, URLS_TOPIC).isEmpty()));
    }

    @Override
    void launch(Node node) {
        node.start(List.of(
            Node.MAINSTEM, "server", "--cluster", bootstrapControllers(), "--cluster-listen", "localhost:" + node.controllerPort, "--config"));
    }

    /** Apache Kafka's cluster also waits until every broker has the others in its metadata. */
    @Override
    boolean isReady(Node node) {
        var running = nodes().stream().filter(Node::isRunning).map(other -> other.id).toList();
        return node.listens() && metadata(node).brokersById().keySet().containsAll(running);
    }

    @Override
    List<LeaderAndIsr> partitions(Node node, String topic) {
        return metadata(node).topicMetadata().stream()
            .filter(found -> found.topic().equals(topic))
            .flatMap(found -> found.partitionMetadata().stream())
            .sorted(Comparator.comparing(MetadataResponse.PartitionMetadata::partition))
            .map(found -> new LeaderAndIsr(
                found.leaderId.orElse(-1), found.leaderEpoch.orElse(-1), found.inSyncReplicaIds, LeaderRecoveryState.RECOVERED, -1))
            .toList();
    }

    private static MetadataResponse metadata(Node node) {
        try {
            return IntegrationTestUtils.connectAndReceive(MetadataRequest.Builder.allTopics().build(), node.port);
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    @Override
    public String clusterId() {
        return metadata(voters.get(0)).clusterId();
    }

    /** The inherited waits pass these to {@code ensureConsistentMetadata}, which doesn't need them. */
    @Override
    public Map<Integer, ControllerServer> controllers() {
        return Map.of();
    }

    @Override
    public void ensureConsistentMetadata(Collection<KafkaBroker> unusedBrokers, Collection<ControllerServer> unusedControllers) {
        await("all nodes have the same topics", () -> nodes().stream()
            .filter(Node::isRunning)
            .map(node -> metadata(node).data().topics().stream().map(Object::toString).collect(Collectors.toSet()))
            .distinct()
            .count() == 1);
    }

    @Override
    public Admin admin(Map<String, Object> configs, boolean usingBootstrapControllers) {
        Admin admin = super.admin(configs, usingBootstrapControllers);
        return hasSeparateVoters ? NewTopics.changed(admin, this::assignToBrokers) : admin;
    }

    private NewTopic assignToBrokers(NewTopic topic) {
        if (topic.numPartitions() < 1 || topic.replicationFactor() < 1) {
            return topic;
        }
        Map<Integer, List<Integer>> replicas = new HashMap<>();
        for (int index = 0; index < topic.numPartitions(); index++) {
            replicas.put(index, IntStream.range(index, index + topic.replicationFactor()).mapToObj(id -> id % brokers.size()).toList());
        }
        return new NewTopic(topic.name(), replicas).configs(topic.configs());
    }
}

package judges;

import java.io.IOException;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.stream.Collectors;
import java.util.stream.IntStream;

import kafka.server.KafkaBroker;
import org.apache.kafka.clients.consumer.GroupProtocol;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.test.ClusterInstance;
import org.apache.kafka.common.test.api.ClusterConfig;
import org.apache.kafka.common.test.api.Type;
import org.apache.kafka.metadata.LeaderAndIsr;
import org.apache.kafka.server.fault.FaultHandlerException;
import org.apache.kafka.test.TestCondition;
import org.apache.kafka.test.TestUtils;

/** A test's cluster, with each node in a process of its own. */
public abstract class Cluster implements ClusterInstance {
    private static final long WAIT_MS = 60_000;

    /** The nodes that the test uses. A node's id is its index. */
    final List<Node> brokers;
    private final ClusterConfig config;
    private boolean hasStarted;
    private boolean hasStopped;

    Cluster(ClusterConfig config, int count) {
        this.config = config;
        brokers = IntStream.range(0, count).mapToObj(id -> new Node(id, config)).toList();
    }

    abstract List<Node> voters();

    /** Starts a node without waiting for it. */
    abstract void launch(Node node);

    abstract boolean isReady(Node node);

    /** A topic's partitions in the metadata of one node. Empty if it has no such topic. */
    abstract List<LeaderAndIsr> partitions(Node node, String topic) throws Exception;

    final List<Node> nodes() {
        return List.of(brokers, voters()).stream().flatMap(List::stream).distinct().toList();
    }

    static void await(String what, TestCondition condition) {
        try {
            TestUtils.waitForCondition(condition, WAIT_MS, 20, () -> what);
        } catch (InterruptedException e) {
            throw new IllegalStateException(what, e);
        }
    }

    // Processes

    @Override
    public void start() {
        nodes().forEach(this::launch);
        hasStarted = true;
        waitForReadyBrokers();
    }

    @Override
    public void waitForReadyBrokers() {
        nodes().forEach(this::awaitReady);
    }

    private void awaitReady(Node node) {
        await("node " + node.id + " is ready", () -> isReady(node));
    }

    @Override
    public void startBroker(int id) {
        launch(broker(id));
        awaitReady(broker(id));
    }

    @Override
    public void shutdownBroker(int id) {
        broker(id).stop();
    }

    Node broker(int id) {
        return brokers.get(id);
    }

    @Override
    public void stop() {
        hasStopped = true;
        nodes().forEach(Node::stop);
    }

    public void printLogs() {
        nodes().forEach(node -> node.log().lines().forEach(line -> System.out.println("node " + node.id + ": " + line)));
    }

    /** Kills the nodes and deletes their files. Fails if one has exited by itself, which the others may have hidden from the test. */
    public void delete() throws IOException {
        try {
            nodes().forEach(Node::check);
        } finally {
            for (Node node : nodes()) {
                node.delete();
            }
        }
    }

    @Override
    public boolean started() {
        return hasStarted;
    }

    @Override
    public boolean stopped() {
        return hasStopped;
    }

    // What the cluster is

    @Override
    public Type type() {
        return Type.CO_KRAFT;
    }

    @Override
    public ClusterConfig config() {
        return config;
    }

    @Override
    public ListenerName clientListener() {
        return new ListenerName(config.brokerSecurityProtocol().name);
    }

    @Override
    public ListenerName controllerListenerName() {
        return new ListenerName("CONTROLLER");
    }

    @Override
    public String bootstrapServers() {
        return brokers.stream().map(node -> "localhost:" + node.port).collect(Collectors.joining(","));
    }

    @Override
    public String bootstrapControllers() {
        return voters().stream().map(node -> "localhost:" + node.controllerPort).collect(Collectors.joining(","));
    }

    @Override
    public Set<Integer> controllerIds() {
        return voters().stream().map(node -> node.id).collect(Collectors.toSet());
    }

    @Override
    public Set<GroupProtocol> supportedGroupProtocols() {
        return Set.of(GroupProtocol.CLASSIC, GroupProtocol.CONSUMER);
    }

    @Override
    public Map<Integer, KafkaBroker> brokers() {
        Map<Integer, KafkaBroker> all = new TreeMap<>();
        brokers.forEach(node -> all.put(node.id, new BrokerView(this, node).broker()));
        return all;
    }

    @Override
    public Optional<FaultHandlerException> firstFatalException() {
        return Optional.empty();
    }

    @Override
    public Optional<FaultHandlerException> firstNonFatalException() {
        return Optional.empty();
    }
}

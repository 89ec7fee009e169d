package judges;

import java.nio.file.Files;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.ExecutionException;
import java.util.stream.Collectors;

import kafka.server.ControllerServer;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.acl.AccessControlEntry;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.errors.UnknownTopicOrPartitionException;
import org.apache.kafka.common.security.auth.SecurityProtocol;
import org.apache.kafka.common.security.plain.PlainLoginModule;
import org.apache.kafka.common.test.JaasUtils;
import org.apache.kafka.common.test.api.ClusterConfig;
import org.apache.kafka.metadata.LeaderAndIsr;
import org.apache.kafka.metadata.authorizer.StandardAuthorizer;

/**
 * A test's cluster: one node in a process of its own, however many brokers the test asks for. Every topic has one replica.
 *
 * <p>The environment variable MAINSTEM names the program. Without it, Apache Kafka runs.
 */
public final class OneNode extends Cluster {
    private final String clusterId = Uuid.randomUuid().toString();
    private final Node node = brokers.get(0);

    public OneNode(ClusterConfig config) {
        super(config, 1);
        Properties values = node.properties;
        values.replaceAll((name, value) -> name.toString().matches(".*(replication\\.factor|min\\.isr|min\\.insync\\.replicas)") ? "1" : value);
        values.put("process.roles", "broker,controller");
        values.put("listeners", protocol() + "://" + bootstrapServers() + ",CONTROLLER://" + bootstrapControllers());
        values.put("controller.listener.names", "CONTROLLER");
        values.put("controller.quorum.voters", "0@" + bootstrapControllers());
        if (config.brokerSecurityProtocol() == SecurityProtocol.SASL_PLAINTEXT) {
            addLogins(values);
        }
    }

    private String protocol() {
        return clientListener().value();
    }

    /** The users and the authorizer that tests with SASL expect. */
    private void addLogins(Properties values) {
        String admin = JaasUtils.KAFKA_PLAIN_ADMIN;
        String password = JaasUtils.KAFKA_PLAIN_ADMIN_PASSWORD;
        values.put("listener.name.sasl_plaintext.plain.sasl.jaas.config", String.format(
            "%s required username=\"%s\" password=\"%s\" user_%s=\"%s\" user_%s=\"%s\";", PlainLoginModule.class.getName(),
            admin, password, admin, password, JaasUtils.KAFKA_PLAIN_USER1, JaasUtils.KAFKA_PLAIN_USER1_PASSWORD));
        values.put("listener.security.protocol.map", "SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT");
        values.put("inter.broker.listener.name", protocol());
        values.put("sasl.enabled.mechanisms", "PLAIN");
        values.put("sasl.mechanism.inter.broker.protocol", "PLAIN");
        values.put("authorizer.class.name", StandardAuthorizer.class.getName());
        // The controller's listener has no login.
        values.put("super.users", "User:ANONYMOUS;User:" + admin);
    }

    @Override
    void launch(Node node) {
        if (!Files.exists(node.data())) {
            format();
        }
        node.start(Node.MAINSTEM == null ? java("kafka.Kafka") : List.of(Node.MAINSTEM, "server", "--config"));
    }

    private void format() {
        List<String> command = new ArrayList<>(Node.MAINSTEM == null ? java("kafka.tools.StorageTool") : List.of(Node.MAINSTEM, "storage"));
        command.addAll(List.of("format", "-t", clusterId));
        config().features().forEach((feature, level) -> command.addAll(List.of("--feature", feature.featureName() + "=" + level)));
        command.add("-c");
        if (Node.exitStatus(node.launch(command)) != 0) {
            throw new IllegalStateException("formatting failed: " + node.log());
        }
    }

    private static List<String> java(String program) {
        return List.of("java", "-Xmx384m", "-XX:TieredStopAtLevel=1", "-cp", System.getProperty("java.class.path"), program);
    }

    @Override
    boolean isReady(Node node) {
        return node.listens();
    }

    @Override
    Node broker(int id) {
        return node;
    }

    @Override
    List<Node> voters() {
        return brokers;
    }

    @Override
    public String clusterId() {
        return clusterId;
    }

    @Override
    public Map<Integer, ControllerServer> controllers() {
        throw new UnsupportedOperationException("controllers");
    }

    // Topics

    @Override
    public Admin admin(Map<String, Object> configs, boolean usingBootstrapControllers) {
        return NewTopics.changed(super.admin(configs, usingBootstrapControllers), OneNode::withOneReplica);
    }

    private static NewTopic withOneReplica(NewTopic topic) {
        return topic.replicationFactor() <= 1 ? topic : new NewTopic(topic.name(), topic.numPartitions(), (short) 1).configs(topic.configs());
    }

    @Override
    public void createTopic(String topic, int partitions, short replicas, Map<String, String> configs) throws InterruptedException {
        try (Admin admin = admin()) {
            // Some tests create a topic again, so the result doesn't matter.
            admin.createTopics(List.of(new NewTopic(topic, partitions, (short) 1).configs(configs)));
            waitForPartitions(topic, partitions);
        }
    }

    @Override
    public void createTopic(String topic, int partitions, short replicas) throws InterruptedException {
        createTopic(topic, partitions, replicas, Map.of());
    }

    @Override
    public void waitTopicCreation(String topic, int partitions) throws InterruptedException {
        waitForPartitions(topic, partitions);
    }

    @Override
    public void waitTopicDeletion(String topic) throws InterruptedException {
        waitForPartitions(topic, 0);
    }

    private void waitForPartitions(String topic, int expected) throws InterruptedException {
        try (Admin admin = admin()) {
            await(topic + " has " + expected + " partitions", () -> partitions(admin, topic).size() == expected);
        }
    }

    @Override
    List<LeaderAndIsr> partitions(Node node, String topic) throws InterruptedException, ExecutionException {
        try (Admin admin = admin()) {
            return partitions(admin, topic);
        }
    }

    private static List<LeaderAndIsr> partitions(Admin admin, String topic) throws InterruptedException, ExecutionException {
        try {
            return admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions().stream()
                .map(found -> new LeaderAndIsr(found.leader().id(), found.isr().stream().map(replica -> replica.id()).toList()))
                .toList();
        } catch (ExecutionException e) {
            if (e.getCause() instanceof UnknownTopicOrPartitionException) {
                return List.of();
            }
            throw e;
        }
    }

    @Override
    public void waitAcls(AclBindingFilter filter, Collection<AccessControlEntry> entries) throws InterruptedException {
        try (Admin admin = admin()) {
            await("the ACLs are " + entries, () -> {
                var acls = admin.describeAcls(filter).values().get().stream();
                return acls.map(AclBinding::entry).collect(Collectors.toSet()).equals(Set.copyOf(entries));
            });
        }
    }

    /** One node applies metadata before it responds. */
    @Override
    public void ensureConsistentMetadata() {
    }
}

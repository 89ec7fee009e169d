package judges;

import java.io.File;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.lang.reflect.Proxy;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;

import kafka.server.ControllerServer;
import kafka.server.KafkaBroker;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.GroupProtocol;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.acl.AccessControlEntry;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.errors.UnknownTopicOrPartitionException;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.security.auth.SecurityProtocol;
import org.apache.kafka.common.security.plain.PlainLoginModule;
import org.apache.kafka.common.test.ClusterInstance;
import org.apache.kafka.common.test.JaasUtils;
import org.apache.kafka.common.test.api.ClusterConfig;
import org.apache.kafka.common.test.api.Type;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.metadata.MetadataCache;
import org.apache.kafka.metadata.authorizer.StandardAuthorizer;
import org.apache.kafka.server.fault.FaultHandlerException;
import org.apache.kafka.test.TestUtils;

/**
 * A test's cluster: one node in a process of its own, however many brokers the test asks for. Every topic has one replica.
 *
 * <p>The environment variable MAINSTEM names the program. Without it, Apache Kafka runs.
 */
public final class OneNode implements ClusterInstance {
    private static final long WAIT_MS = 60_000;

    private final ClusterConfig config;
    private final String clusterId = Uuid.randomUuid().toString();
    private final int port = freePort();
    private final int controllerPort = freePort();
    private Path directory;
    private Process process;
    private boolean hasStopped;

    public OneNode(ClusterConfig config) {
        this.config = config;
    }

    private static int freePort() {
        try (ServerSocket socket = new ServerSocket(0)) {
            return socket.getLocalPort();
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    // Processes

    @Override
    public synchronized void start() {
        if (process != null) {
            return;
        }
        try {
            if (directory == null) {
                format();
            }
            String mainstem = System.getenv("MAINSTEM");
            List<String> server = mainstem == null ? java("kafka.Kafka") : List.of(mainstem, "server", "--http", "127.0.0.1:0", "--config");
            process = launch(server, List.of(properties().toString()));
            waitForReadyBrokers();
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        } catch (InterruptedException e) {
            throw new IllegalStateException(e);
        }
    }

    private void format() throws IOException, InterruptedException {
        directory = Files.createTempDirectory("judges-");
        Properties values = new Properties();
        // Apache Kafka's own cluster sets this, and a test depends on it.
        values.put("log.cleaner.dedupe.buffer.size", "2097152");
        values.putAll(config.serverProperties());
        values.putAll(config.perServerOverrideProperties().getOrDefault(0, Map.of()));
        values.replaceAll((name, value) -> name.toString().matches(".*(replication\\.factor|min\\.isr|min\\.insync\\.replicas)") ? "1" : value);
        values.put("process.roles", "broker,controller");
        values.put("node.id", "0");
        values.put("listeners", protocol() + "://localhost:" + port + ",CONTROLLER://localhost:" + controllerPort);
        values.put("controller.listener.names", "CONTROLLER");
        values.put("controller.quorum.voters", "0@localhost:" + controllerPort);
        values.put("log.dirs", directory.resolve("data").toString());
        if (config.brokerSecurityProtocol() == SecurityProtocol.SASL_PLAINTEXT) {
            addLogins(values);
        }
        try (var writer = Files.newBufferedWriter(properties())) {
            values.store(writer, null);
        }
        String mainstem = System.getenv("MAINSTEM");
        List<String> tool = mainstem == null ? java("kafka.tools.StorageTool") : List.of(mainstem, "storage");
        List<String> arguments = new ArrayList<>(List.of("format", "-t", clusterId, "-c", properties().toString()));
        config.features().forEach((feature, level) -> arguments.addAll(List.of("--feature", feature.featureName() + "=" + level)));
        int status = launch(tool, arguments).waitFor();
        if (status != 0) {
            throw new IllegalStateException("formatting failed: " + log());
        }
    }

    private String protocol() {
        return config.brokerSecurityProtocol().name;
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

    private Path properties() {
        return directory.resolve("server.properties");
    }

    private static List<String> java(String program) {
        return List.of("java", "-Xmx384m", "-XX:TieredStopAtLevel=1", "-cp", System.getProperty("java.class.path"), program);
    }

    private Process launch(List<String> program, List<String> arguments) throws IOException {
        List<String> command = new ArrayList<>(program);
        command.addAll(arguments);
        File log = directory.resolve("log").toFile();
        Process launched = new ProcessBuilder(command)
            .redirectErrorStream(true)
            .redirectOutput(ProcessBuilder.Redirect.appendTo(log))
            .start();
        Runtime.getRuntime().addShutdownHook(new Thread(launched::destroyForcibly));
        return launched;
    }

    private String log() throws IOException {
        return Files.readString(directory.resolve("log"));
    }

    @Override
    public void waitForReadyBrokers() throws InterruptedException {
        TestUtils.waitForCondition(() -> {
            if (!process.isAlive()) {
                throw new IllegalStateException("the node exited: " + log());
            }
            try (Socket socket = new Socket("localhost", port)) {
                return socket.isConnected();
            } catch (IOException notYet) {
                return false;
            }
        }, WAIT_MS, 10, () -> "the node accepts connections");
    }

    @Override
    public synchronized void stop() {
        hasStopped = true;
        end(false);
    }

    private void end(boolean atOnce) {
        if (process == null) {
            return;
        }
        if (atOnce) {
            process.destroyForcibly();
        } else {
            process.destroy();
        }
        try {
            if (!process.waitFor(WAIT_MS, TimeUnit.MILLISECONDS)) {
                throw new IllegalStateException("the node doesn't stop");
            }
        } catch (InterruptedException e) {
            throw new IllegalStateException(e);
        }
        process = null;
    }

    /** Kills the node and deletes its files. */
    public synchronized void delete() throws IOException {
        end(true);
        if (directory != null) {
            Utils.delete(directory.toFile());
        }
    }

    @Override
    public void shutdownBroker(int broker) {
        end(false);
    }

    @Override
    public void startBroker(int broker) {
        start();
    }

    @Override
    public boolean started() {
        return directory != null;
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
    public String clusterId() {
        return clusterId;
    }

    @Override
    public ListenerName clientListener() {
        return new ListenerName(protocol());
    }

    @Override
    public ListenerName controllerListenerName() {
        return new ListenerName("CONTROLLER");
    }

    @Override
    public String bootstrapServers() {
        return "localhost:" + port;
    }

    @Override
    public String bootstrapControllers() {
        return "localhost:" + controllerPort;
    }

    @Override
    public Set<Integer> controllerIds() {
        return Set.of(0);
    }

    @Override
    public Set<GroupProtocol> supportedGroupProtocols() {
        return Set.of(GroupProtocol.CLASSIC);
    }

    /** A broker that can stop, and knows its port and the number of partitions. All else exists only inside Apache Kafka's process. */
    @Override
    public Map<Integer, KafkaBroker> brokers() {
        Object broker = Proxy.newProxyInstance(getClass().getClassLoader(), new Class<?>[] {KafkaBroker.class},
            (proxy, method, arguments) -> {
                switch (method.getName()) {
                    case "boundPort":
                        return port;
                    case "isShutdown":
                        return process == null;
                    case "shutdown":
                        end(false);
                        return null;
                    case "awaitShutdown":
                        return null;
                    case "metadataCache":
                        return metadataCache();
                    default:
                        throw new UnsupportedOperationException(method.getName());
                }
            });
        return Map.of(0, (KafkaBroker) broker);
    }

    private Object metadataCache() {
        return Proxy.newProxyInstance(getClass().getClassLoader(), new Class<?>[] {MetadataCache.class}, (proxy, method, arguments) -> {
            if (!method.getName().equals("numPartitions")) {
                throw new UnsupportedOperationException(method.getName());
            }
            try (Admin admin = admin()) {
                return Optional.of(partitions(admin, (String) arguments[0])).filter(count -> count > 0);
            }
        });
    }

    @Override
    public Map<Integer, ControllerServer> controllers() {
        throw new UnsupportedOperationException("controllers");
    }

    @Override
    public Optional<FaultHandlerException> firstFatalException() {
        return Optional.empty();
    }

    @Override
    public Optional<FaultHandlerException> firstNonFatalException() {
        return Optional.empty();
    }

    // Topics

    @Override
    public Admin admin(Map<String, Object> configs, boolean usingBootstrapControllers) {
        return OneReplica.around(ClusterInstance.super.admin(configs, usingBootstrapControllers));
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
            TestUtils.waitForCondition(() -> partitions(admin, topic) == expected, WAIT_MS, 20, () -> topic + " has " + expected + " partitions");
        }
    }

    private static int partitions(Admin admin, String topic) throws InterruptedException, ExecutionException {
        try {
            return admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions().size();
        } catch (ExecutionException e) {
            if (e.getCause() instanceof UnknownTopicOrPartitionException) {
                return 0;
            }
            throw e;
        }
    }

    @Override
    public void waitAcls(AclBindingFilter filter, Collection<AccessControlEntry> entries) throws InterruptedException {
        try (Admin admin = admin()) {
            TestUtils.waitForCondition(() -> {
                var acls = admin.describeAcls(filter).values().get().stream();
                return acls.map(AclBinding::entry).collect(Collectors.toSet()).equals(Set.copyOf(entries));
            }, WAIT_MS, 20, () -> "the ACLs are " + entries);
        }
    }

    /** One node applies metadata before it responds. */
    @Override
    public void ensureConsistentMetadata() {
    }
}

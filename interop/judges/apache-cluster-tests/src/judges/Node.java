package judges;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Random;

import org.apache.kafka.common.test.api.ClusterConfig;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.test.NoRetryException;
import org.apache.kafka.test.TestUtils;

/** A node's process, ports and files. */
final class Node {
    /** Mainstem's program, or null for Apache Kafka. */
    static final String MAINSTEM = System.getenv("MAINSTEM");
    /** Below the ports of outgoing connections, so that none of those takes the port of a stopped node. */
    private static int nextPort = new Random().nextInt(10_000, 30_000);

    final int id;
    final int port = freePort();
    final int controllerPort = freePort();
    final Properties properties = new Properties();
    private final Path directory = TestUtils.tempDirectory("judges-").toPath();
    private volatile Process process;

    Node(int id, ClusterConfig config) {
        this.id = id;
        // Apache Kafka's own cluster sets this, and a test depends on it.
        properties.put("log.cleaner.dedupe.buffer.size", "2097152");
        properties.putAll(config.serverProperties());
        properties.putAll(config.perServerOverrideProperties().getOrDefault(id, Map.of()));
        properties.put("node.id", String.valueOf(id));
        properties.put("log.dirs", data().toString());
    }

    private static synchronized int freePort() {
        while (true) {
            try (ServerSocket socket = new ServerSocket(nextPort++, 0, InetAddress.getLoopbackAddress())) {
                return socket.getLocalPort();
            } catch (IOException taken) {
                continue;
            }
        }
    }

    Path data() {
        return directory.resolve("data");
    }

    boolean isRunning() {
        return process != null;
    }

    synchronized void start(List<String> server) {
        if (process == null) {
            process = launch(server);
        }
    }

    /** Starts a program with the node's properties file as its last argument. */
    Process launch(List<String> program) {
        Path file = directory.resolve("server.properties");
        List<String> command = new ArrayList<>(program);
        command.add(file.toString());
        ProcessBuilder builder = new ProcessBuilder(command)
            .redirectErrorStream(true)
            .redirectOutput(ProcessBuilder.Redirect.appendTo(directory.resolve("log").toFile()));
        builder.environment().putAll(Map.of(
            "MAINSTEM_HTTP", "127.0.0.1:0", "MAINSTEM_REGISTRY", "off", "MAINSTEM_CONNECT", "off", "MAINSTEM_PSQL", "off"));
        try (var writer = Files.newBufferedWriter(file)) {
            properties.store(writer, null);
            Process launched = builder.start();
            Runtime.getRuntime().addShutdownHook(new Thread(launched::destroyForcibly));
            return launched;
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    String log() {
        Path log = directory.resolve("log");
        try {
            return Files.exists(log) ? Files.readString(log) : "";
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    /** Fails if the node has exited by itself. */
    synchronized void check() {
        if (process != null && !process.isAlive()) {
            throw new NoRetryException(new IllegalStateException("node " + id + " exited: " + log()));
        }
    }

    boolean listens() {
        check();
        try (Socket socket = new Socket("localhost", port)) {
            return socket.isConnected();
        } catch (IOException notYet) {
            return false;
        }
    }

    synchronized void stop() {
        check();
        if (process != null) {
            process.destroy();
            awaitExit();
        }
    }

    /** Kills the node and deletes its files. */
    synchronized void delete() throws IOException {
        if (process != null) {
            process.destroyForcibly();
            awaitExit();
        }
        Utils.delete(directory.toFile());
    }

    private void awaitExit() {
        exitStatus(process);
        process = null;
    }

    static int exitStatus(Process process) {
        Cluster.await("the process exits", () -> !process.isAlive());
        return process.exitValue();
    }
}

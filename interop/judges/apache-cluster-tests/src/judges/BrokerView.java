package judges;

import java.lang.reflect.Proxy;
import java.nio.file.Files;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;

import kafka.cluster.Partition;
import kafka.log.LogManager;
import kafka.network.SocketServer;
import kafka.server.KafkaApis;
import kafka.server.KafkaBroker;
import kafka.server.KafkaConfig;
import kafka.server.ReplicaManager;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.metadata.BrokerState;
import org.apache.kafka.metadata.LeaderAndIsr;
import org.apache.kafka.metadata.MetadataCache;
import org.apache.kafka.storage.internals.log.UnifiedLog;
import org.mockito.Mockito;
import scala.Option;
import scala.jdk.javaapi.CollectionConverters;

/** Stands in for the objects inside a broker, as far as the node's process, responses and files show them. All other methods throw. */
record BrokerView(Cluster cluster, Node node) {
    private interface Method {
        Object call(Object[] arguments) throws Exception;
    }

    KafkaBroker broker() {
        Map<String, Method> methods = new HashMap<>();
        methods.put("startup", action(() -> cluster.startBroker(node.id)));
        methods.put("shutdown", action(node::stop));
        methods.put("awaitShutdown", none -> null);
        methods.put("isShutdown", none -> !node.isRunning());
        methods.put("brokerState", none -> node.isRunning() ? BrokerState.RUNNING : BrokerState.NOT_RUNNING);
        methods.put("toString", none -> "node " + node.id);
        methods.put("dataPlaneRequestProcessor", none -> view(KafkaApis.class, Map.of("brokerId", unused -> node.id)));
        methods.put("config", none -> config());
        methods.put("boundPort", listener -> node.port);
        methods.put("socketServer", none -> view(SocketServer.class, Map.of("boundPort", listener -> node.port)));
        methods.put("metadataCache", none -> view(MetadataCache.class, Map.of(
            "getAliveBrokerNodes", listener -> cluster.brokers.stream().filter(Node::isRunning)
                .map(alive -> new org.apache.kafka.common.Node(alive.id, "localhost", alive.port)).toList(),
            "numPartitions", topic -> Optional.of(cluster.partitions(node, (String) topic[0]).size()).filter(count -> count > 0),
            "getLeaderAndIsr", partition -> state(new TopicPartition((String) partition[0], (int) partition[1])))));
        methods.put("logManager", none -> view(LogManager.class, Map.of(
            "liveLogDirs", unused -> CollectionConverters.asScala(List.of(node.data().toFile())),
            "getLog", partition -> Option.when(hasLog((TopicPartition) partition[0]), () -> view(UnifiedLog.class, Map.of())))));
        methods.put("replicaManager", none -> view(ReplicaManager.class, Map.of(
            "onlinePartition", partition -> replica((TopicPartition) partition[0]))));
        return view(KafkaBroker.class, methods);
    }

    private KafkaConfig config() {
        // Apache Kafka refuses properties without these, and a member of Mainstem's cluster has none of them.
        Map<Object, Object> values = new HashMap<>(Map.of(
            "process.roles", "broker",
            "controller.listener.names", "CONTROLLER",
            "controller.quorum.bootstrap.servers", cluster.bootstrapControllers()));
        values.putAll(node.properties);
        return new KafkaConfig(values, false);
    }

    private Optional<LeaderAndIsr> state(TopicPartition partition) throws Exception {
        return cluster.partitions(node, partition.topic()).stream().skip(partition.partition()).findFirst();
    }

    private boolean hasLog(TopicPartition partition) {
        return Files.exists(node.data().resolve(partition.toString()));
    }

    private Option<Partition> replica(TopicPartition partition) {
        Method leader = none -> Option.when(state(partition).filter(state -> state.leader() == node.id).isPresent(), () -> node.id);
        return Option.when(hasLog(partition), () -> view(Partition.class, Map.of("leaderIdIfLocal", leader)));
    }

    private static Method action(Runnable action) {
        return none -> {
            action.run();
            return null;
        };
    }

    private static <T> T view(Class<T> type, Map<String, Method> methods) {
        // Mockito takes seconds to start, so it's only for classes.
        return type.isInterface()
            ? type.cast(Proxy.newProxyInstance(type.getClassLoader(), new Class<?>[] {type},
                (proxy, method, arguments) -> find(methods, method.getName()).call(arguments)))
            : Mockito.mock(type, call -> find(methods, call.getMethod().getName()).call(call.getArguments()));
    }

    private static Method find(Map<String, Method> methods, String name) {
        return Optional.ofNullable(methods.get(name)).orElseThrow(() -> new UnsupportedOperationException(name));
    }
}

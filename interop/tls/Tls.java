// Apache's Java client on each TLS listener. Arguments: NAME=PORT for each listener. The stores are in the current directory.

import java.io.FileInputStream;
import java.security.cert.*;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.acl.*;
import org.apache.kafka.common.errors.*;
import org.apache.kafka.common.resource.*;
import org.apache.kafka.common.serialization.*;

public class Tls {
    static final Map<String, String> PORTS = new HashMap<>();
    static final int RECORDS = 2_000;

    public static void main(String[] arguments) throws Exception {
        for (String argument : arguments) PORTS.put(argument.split("=")[0], argument.split("=")[1]);
        try (Admin root = Admin.create(Map.of("bootstrap.servers", "localhost:" + PORTS.get("PLAINTEXT")))) {
            root.createTopics(List.of(new NewTopic("orders", 1, (short) 1))).all().get();
            for (String version : List.of("TLSv1.2", "TLSv1.3")) transfer(version);
            for (String name : List.of("subject-0", "subject-1", "subject-2")) {
                var certificate = CertificateFactory.getInstance("X.509").generateCertificate(new FileInputStream(name + ".crt"));
                principal(root, client("JKS", name + ".pem"), ((X509Certificate) certificate).getSubjectX500Principal().getName());
            }
            principal(root, client("INLINE", "alice.pem"), "alice");
            principal(root, client("RELOADED", "listed.p12"), "CN=listed");
            check("no certificate is rejected", outcome(client("JKS", null)) instanceof SslAuthenticationException);
            check("an unknown issuer is rejected", outcome(client("JKS", "gone.pem")) instanceof SslAuthenticationException);
        }
    }

    static Map<String, Object> client(String listener, String keystore) {
        Map<String, Object> properties = new HashMap<>(Map.of(
            "bootstrap.servers", "localhost:" + PORTS.get(listener), "security.protocol", "SSL",
            "ssl.truststore.location", "trust.jks", "ssl.truststore.password", "store-secret"));
        if (keystore != null) {
            properties.put("ssl.keystore.location", keystore);
            if (keystore.endsWith(".pem")) properties.put("ssl.keystore.type", "PEM");
            else properties.put("ssl.keystore.password", "store-secret");
        }
        return properties;
    }

    static void transfer(String version) throws Exception {
        var properties = client("PKCS12", null);
        properties.put("ssl.enabled.protocols", version);
        properties.put("batch.size", 500_000);
        var partition = new TopicPartition("orders", 0);
        try (var producer = new KafkaProducer<>(properties, new StringSerializer(), new StringSerializer());
             var consumer = new KafkaConsumer<>(properties, new StringDeserializer(), new StringDeserializer())) {
            consumer.assign(List.of(partition));
            consumer.position(partition);
            for (int at = 0; at < RECORDS; at++) producer.send(new ProducerRecord<>("orders", value(at)));
            producer.flush();
            int next = 0;
            for (int polls = 0; next < RECORDS && polls < 100; polls++)
                for (var record : consumer.poll(Duration.ofSeconds(1))) if (record.value().equals(value(next))) next++;
            check("records arrive whole with " + version, next == RECORDS);
        }
    }

    static String value(int at) {
        return (at + ",").repeat(1_000);
    }

    /** The node has the same text for the principal if an ACL with this text lets the client in. */
    static void principal(Admin root, Map<String, Object> client, String name) throws Exception {
        boolean wasDenied = outcome(client) instanceof ClusterAuthorizationException;
        var cluster = new ResourcePattern(ResourceType.CLUSTER, "kafka-cluster", PatternType.LITERAL);
        var entry = new AccessControlEntry("User:" + name, "*", AclOperation.DESCRIBE, AclPermissionType.ALLOW);
        root.createAcls(List.of(new AclBinding(cluster, entry))).all().get();
        // Apache Kafka applies an ACL a moment after it responds.
        boolean isAllowed = false;
        for (int tries = 0; !isAllowed && tries < 20; tries++) isAllowed = outcome(client) == null;
        check("the principal is " + name, wasDenied && isAllowed);
    }

    static Throwable outcome(Map<String, Object> client) throws InterruptedException {
        try (Admin admin = Admin.create(client)) {
            admin.describeAcls(AclBindingFilter.ANY).values().get();
            return null;
        } catch (ExecutionException error) {
            return error.getCause();
        }
    }

    static void check(String what, boolean holds) {
        if (!holds) throw new AssertionError(what);
        System.out.println("CHECK " + what);
    }
}

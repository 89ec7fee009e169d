// Logs in over SASL_SSL with kafka-clients: see ../README.md. Usage: Logins BOOTSTRAP CA [MECHANISM USER PASSWORD]...

import java.util.Map;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.errors.SaslAuthenticationException;
import org.apache.kafka.common.serialization.StringSerializer;

public class Logins {
    /** The node limits only the sessions of this mechanism. */
    static final String EXPIRING = "SCRAM-SHA-512";

    public static void main(String[] args) throws Exception {
        for (int at = 2; at < args.length; at += 3) {
            String mechanism = args[at];
            String module = mechanism.equals("PLAIN") ? "plain.Plain" : "scram.Scram";
            String jaas = "org.apache.kafka.common.security.%sLoginModule required username=\"%s\" password=\"%s\";";
            Map<String, Object> settings = Map.of(
                "bootstrap.servers", args[0],
                "security.protocol", "SASL_SSL",
                "ssl.truststore.type", "PEM",
                "ssl.truststore.location", args[1],
                "sasl.mechanism", mechanism,
                "sasl.jaas.config", jaas.formatted(module, args[at + 1], args[at + 2]));
            try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
                long end = System.currentTimeMillis() + 60_000;
                do {
                    if (System.currentTimeMillis() > end) throw new IllegalStateException("the session wasn't renewed");
                    producer.send(new ProducerRecord<>("logins", "hello")).get();
                    Thread.sleep(100);
                } while (mechanism.equals(EXPIRING) && renewals(producer) == 0);
                System.out.println("in");
            } catch (ExecutionException error) {
                if (!(error.getCause() instanceof SaslAuthenticationException)) throw error;
                System.out.println("refused");
            }
        }
    }

    static double renewals(KafkaProducer<?, ?> producer) {
        return producer.metrics().values().stream()
            .filter(metric -> metric.metricName().name().equals("successful-reauthentication-total"))
            .mapToDouble(metric -> (Double) metric.metricValue())
            .sum();
    }
}

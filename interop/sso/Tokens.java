// Produces with OAUTHBEARER for some seconds, and prints how often connections logged in again. Arguments: BOOTSTRAP TOKEN_URL CLIENT SECONDS
import java.util.Properties;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

public class Tokens {
    public static void main(String[] args) throws Exception {
        System.setProperty("org.apache.kafka.sasl.oauthbearer.allowed.urls", args[1]);
        var oauth = "org.apache.kafka.common.security.oauthbearer.";
        var settings = new Properties();
        settings.put("bootstrap.servers", args[0]);
        settings.put("security.protocol", "SASL_SSL");
        settings.put("ssl.truststore.type", "PEM");
        settings.put("ssl.truststore.location", "n0/ca.pem");
        settings.put("sasl.mechanism", "OAUTHBEARER");
        settings.put("sasl.login.callback.handler.class", oauth + "OAuthBearerLoginCallbackHandler");
        settings.put("sasl.jaas.config", oauth + "OAuthBearerLoginModule required ssl.truststore.type=PEM ssl.truststore.location=\"idp.pem\";");
        settings.put("sasl.oauthbearer.token.endpoint.url", args[1]);
        settings.put("sasl.oauthbearer.client.credentials.client.id", args[2]);
        settings.put("sasl.oauthbearer.client.credentials.client.secret", "s3cret");
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            var record = new ProducerRecord<String, String>("orders", "java");
            producer.send(record).get();
            for (long end = System.currentTimeMillis() + 1000 * Long.parseLong(args[3]); System.currentTimeMillis() < end; Thread.sleep(100)) {
                producer.send(record).get();
            }
            producer.metrics().forEach((name, metric) -> {
                if (name.name().equals("successful-reauthentication-total")) System.out.println("renewals " + metric.metricValue());
            });
        } catch (java.util.concurrent.ExecutionException | org.apache.kafka.common.KafkaException error) {
            System.out.println(error + " " + error.getCause());
        }
    }
}

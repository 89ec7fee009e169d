package judges;

import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Proxy;
import java.util.Collection;

import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;

/** Lets a test create topics on one node, although it asks for several replicas. */
final class OneReplica {
    private OneReplica() {
    }

    static Admin around(Admin admin) {
        return (Admin) Proxy.newProxyInstance(Admin.class.getClassLoader(), new Class<?>[] {Admin.class}, (proxy, method, arguments) -> {
            if (method.getName().equals("createTopics")) {
                arguments[0] = ((Collection<?>) arguments[0]).stream().map(topic -> limit((NewTopic) topic)).toList();
            }
            try {
                return method.invoke(admin, arguments);
            } catch (InvocationTargetException e) {
                throw e.getCause();
            }
        });
    }

    private static NewTopic limit(NewTopic topic) {
        return topic.replicationFactor() <= 1 ? topic : new NewTopic(topic.name(), topic.numPartitions(), (short) 1).configs(topic.configs());
    }
}

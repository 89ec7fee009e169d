package judges;

import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Proxy;
import java.util.Collection;
import java.util.function.UnaryOperator;

import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;

/** Adapts the topics that a test creates to the cluster that it gets. */
final class NewTopics {
    private NewTopics() {
    }

    static Admin changed(Admin admin, UnaryOperator<NewTopic> change) {
        return (Admin) Proxy.newProxyInstance(Admin.class.getClassLoader(), new Class<?>[] {Admin.class}, (proxy, method, arguments) -> {
            if (method.getName().equals("createTopics")) {
                arguments[0] = ((Collection<?>) arguments[0]).stream().map(topic -> change.apply((NewTopic) topic)).toList();
            }
            try {
                return method.invoke(admin, arguments);
            } catch (InvocationTargetException e) {
                throw e.getCause();
            }
        });
    }
}

package org.apache.kafka.common.test.junit;

import java.util.List;

import judges.Cluster;
import judges.OneNode;
import judges.SeveralNodes;
import org.apache.kafka.common.test.api.ClusterConfig;
import org.apache.kafka.common.test.api.Type;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.ConditionEvaluationResult;
import org.junit.jupiter.api.extension.ExecutionCondition;
import org.junit.jupiter.api.extension.Extension;
import org.junit.jupiter.api.extension.TestTemplateInvocationContext;

/** Replaces a class of Apache Kafka, which starts brokers inside the test's own process. */
public class RaftClusterInvocationContext implements TestTemplateInvocationContext {
    private final String name;
    private final ClusterConfig config;
    private final boolean isCombined;

    public RaftClusterInvocationContext(String name, ClusterConfig config, boolean isCombined) {
        this.name = name;
        this.config = config;
        this.isCombined = isCombined;
    }

    @Override
    public String getDisplayName(int index) {
        return name + " " + index;
    }

    @Override
    public List<Extension> getAdditionalExtensions() {
        Cluster cluster = Boolean.getBoolean("judges.replicated") ? new SeveralNodes(name, config) : new OneNode(config);
        // Most tests run with combined and with separate controllers. Here, both would be the same.
        boolean isRepeated = !isCombined && config.clusterTypes().contains(Type.CO_KRAFT);
        return List.of(
            (ExecutionCondition) context -> isRepeated
                ? ConditionEvaluationResult.disabled("runs with a combined controller")
                : ConditionEvaluationResult.enabled(""),
            (BeforeEachCallback) context -> {
                if (config.isAutoStart()) {
                    cluster.start();
                }
            },
            (AfterEachCallback) context -> {
                context.getExecutionException().ifPresent(failure -> cluster.printLogs());
                cluster.delete();
            },
            new ClusterInstanceParameterResolver(cluster));
    }
}

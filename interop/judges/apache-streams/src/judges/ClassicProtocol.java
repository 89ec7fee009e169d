package judges;

import java.util.regex.Pattern;

import org.junit.jupiter.api.extension.ConditionEvaluationResult;
import org.junit.jupiter.api.extension.ExecutionCondition;
import org.junit.jupiter.api.extension.ExtensionContext;

/**
 * Many tests run once with each group protocol. Skips the runs with the streams protocol (KIP-1071), which Mainstem doesn't support yet. The name of
 * a run contains its parameters.
 */
public final class ClassicProtocol implements ExecutionCondition {
    private static final Pattern STREAMS = Pattern.compile("groupProtocol=streams|streams\\w*ProtocolEnabled=true|useNewProtocol=true|STREAMS protocol");

    @Override
    public ConditionEvaluationResult evaluateExecutionCondition(ExtensionContext context) {
        return STREAMS.matcher(context.getDisplayName()).find()
            ? ConditionEvaluationResult.disabled("it uses the streams protocol")
            : ConditionEvaluationResult.enabled(null);
    }
}

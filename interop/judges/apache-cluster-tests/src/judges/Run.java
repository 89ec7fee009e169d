package judges;

import java.util.Arrays;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Collectors;

import org.apache.kafka.common.utils.Exit;
import org.junit.platform.engine.FilterResult;
import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.engine.TestSource;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.engine.support.descriptor.MethodSource;
import org.junit.platform.launcher.PostDiscoveryFilter;
import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.TestIdentifier;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;

/** Runs test methods, given as {@code clients.TransactionsTest.testBasic}. Prints a line for each: {@code PASSED} or {@code FAILED}. */
public final class Run {
    private static final String PACKAGE = "org.apache.kafka.";

    private Run() {
    }

    public static void main(String[] names) {
        Set<String> tests = Set.of(names);
        var classes = Arrays.stream(names).map(name -> PACKAGE + name.substring(0, name.lastIndexOf('.'))).distinct();
        var request = LauncherDiscoveryRequestBuilder.request()
            .selectors(classes.map(DiscoverySelectors::selectClass).collect(Collectors.toList()))
            .filters((PostDiscoveryFilter) test -> FilterResult.includedIf(
                test.getSource().map(source -> !(source instanceof MethodSource) || tests.contains(name(source))).orElse(true)))
            .configurationParameter("junit.jupiter.execution.timeout.default", "180 s")
            .build();
        LauncherFactory.create().execute(request, new Report());
        // Clients may have left threads behind.
        System.exit(0);
    }

    private static String name(TestSource source) {
        MethodSource method = (MethodSource) source;
        return method.getClassName().substring(PACKAGE.length()) + "." + method.getMethodName();
    }

    /** Prints the result of a method after its last run. A method can run several times with different settings. */
    private static final class Report implements TestExecutionListener {
        private final Set<String> ran = ConcurrentHashMap.newKeySet();
        private final Set<String> failed = ConcurrentHashMap.newKeySet();

        /** A tool that fails calls {@code System.exit}, which would end all tests. Some tests restore that, so each needs this again. */
        @Override
        public void executionStarted(TestIdentifier test) {
            Exit.setExitProcedure((status, message) -> {
                throw new IllegalStateException("the tool exited with status " + status);
            });
        }

        @Override
        public void executionFinished(TestIdentifier test, TestExecutionResult result) {
            if (!(test.getSource().orElse(null) instanceof MethodSource source)) {
                result.getThrowable().ifPresent(Throwable::printStackTrace);
                return;
            }
            String name = name(source);
            if (test.isTest()) {
                ran.add(name);
            }
            if (result.getStatus() != TestExecutionResult.Status.SUCCESSFUL) {
                failed.add(name);
                System.out.println(name + ", " + test.getDisplayName());
                result.getThrowable().ifPresent(throwable -> throwable.printStackTrace(System.out));
            }
            boolean isOneOfSeveral = test.getUniqueId().contains("-invocation:");
            if (!isOneOfSeveral) {
                // A tool may have left its last line unfinished.
                System.out.println();
                System.out.println((ran.contains(name) && !failed.contains(name) ? "PASSED " : "FAILED ") + name);
            }
        }
    }
}

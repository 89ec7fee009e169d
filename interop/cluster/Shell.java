// Runs Apache Kafka's command line tools in one JVM. Each input line is a class and its arguments, separated by tabs.
// The tool's output follows, and then a line with EXIT and its status.

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.OutputStream;
import java.io.PrintStream;
import java.lang.reflect.InvocationTargetException;
import java.util.Arrays;
import org.apache.kafka.common.utils.internals.Exit;

public class Shell {
    /** Some tools catch every exception and exit again, so only the first exit counts. Later output is dropped. */
    private static Integer status;

    public static void main(String[] arguments) throws Exception {
        PrintStream output = System.out;
        PrintStream untilExit = new PrintStream(new OutputStream() {
            @Override
            public void write(int next) {
                if (status == null) {
                    output.write(next);
                }
            }
        });
        System.setOut(untilExit);
        System.setErr(untilExit);
        Exit.setExitProcedure((code, message) -> {
            status = status == null ? code : status;
            throw new IllegalStateException("the tool has exited");
        });
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null; status = null) {
            String[] words = line.split("\t");
            try {
                Object rest = Arrays.copyOfRange(words, 1, words.length);
                Class.forName("org.apache.kafka.tools." + words[0]).getMethod("main", String[].class).invoke(null, rest);
            } catch (InvocationTargetException error) {
                if (status == null) {
                    error.getCause().printStackTrace();
                    status = 1;
                }
            }
            output.println("\nEXIT " + (status == null ? 0 : status));
        }
        Runtime.getRuntime().halt(0);
    }
}

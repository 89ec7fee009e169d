import java.nio.file.*;
import java.util.Scanner;
import org.apache.flink.configuration.*;

/**
 * Like {@link Run}, for many jobs that end by themselves: the planner starts only once. Usage: {@code Submit CONFIGURATION}. It reads a script's
 * path from each line of the standard input, and prints the id of its job.
 */
public class Submit {
    public static void main(String[] args) throws Exception {
        Configuration configuration = GlobalConfiguration.loadConfiguration(args[0]);
        // Flink is tuned for throughput: it aggregates and joins in batches, as a view does, and copies no row between operators.
        configuration.setString("table.exec.mini-batch.enabled", "true");
        configuration.setString("table.exec.mini-batch.allow-latency", "2s");
        configuration.setString("table.exec.mini-batch.size", "50000");
        configuration.setString("pipeline.object-reuse", "true");
        // A failure must end the benchmark, and not count as CPU time.
        configuration.setString("restart-strategy.type", "none");
        for (Scanner paths = new Scanner(System.in); paths.hasNextLine(); ) {
            System.out.println(Run.submit(configuration, Path.of(paths.nextLine())).getJobID());
        }
    }
}

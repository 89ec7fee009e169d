import java.nio.file.*;
import org.apache.flink.configuration.*;
import org.apache.flink.core.execution.*;
import org.apache.flink.table.api.*;

/**
 * Runs a SQL script on a Flink cluster: see ../README.md. Usage: {@code Run CONFIGURATION SCRIPT}. Blank lines separate the statements, and the
 * last one starts a job. When the standard input ends, the job stops, and everything that it has written is committed.
 */
public class Run {
    public static void main(String[] args) throws Exception {
        JobClient job = submit(GlobalConfiguration.loadConfiguration(args[0]), Path.of(args[1]));
        System.out.println(job.getJobID());
        while (System.in.read() >= 0) {}
        job.stopWithSavepoint(false, null, SavepointFormatType.CANONICAL).get();
    }

    static JobClient submit(Configuration configuration, Path script) throws Exception {
        EnvironmentSettings settings = EnvironmentSettings.newInstance().inStreamingMode().withConfiguration(configuration).build();
        TableEnvironment tables = TableEnvironment.create(settings);
        JobClient job = null;
        for (String statement : Files.readString(script).split("\n\n")) job = tables.executeSql(statement).getJobClient().orElse(null);
        return job;
    }
}

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.charset.StandardCharsets;
import org.apache.spark.sql.SparkSession;

/** Runs one statement for each connection. Responds with the rows as a JSON array, or with the error. See `spark.py`. */
public class SparkSql {
    public static void main(String[] arguments) throws Exception {
        var spark = SparkSession.builder().appName("checks").getOrCreate();
        spark.sparkContext().setLogLevel("ERROR");
        var listener = new ServerSocket(Integer.parseInt(arguments[0]), 0, InetAddress.getLoopbackAddress());
        while (true) {
            try (var socket = listener.accept()) {
                var statement = new BufferedReader(new InputStreamReader(socket.getInputStream(), StandardCharsets.UTF_8)).readLine();
                var out = new PrintStream(socket.getOutputStream(), true, StandardCharsets.UTF_8);
                try {
                    if (statement != null) out.print(spark.sql(statement).toJSON().collectAsList());
                } catch (Exception error) {
                    error.printStackTrace(out);
                }
            }
        }
    }
}

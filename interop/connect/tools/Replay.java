import static java.nio.charset.StandardCharsets.UTF_8;

import java.lang.reflect.InvocationTargetException;
import java.sql.*;
import java.util.*;

/** Sends statements with JDBC, and prints a line of JSON for each. In the input, U+0000 separates statements, and U+0001 the queries for their parameters. */
public class Replay {
    public static void main(String[] arguments) throws Exception {
        try (Connection connection = DriverManager.getConnection(arguments[0])) {
            for (String statement : new String(System.in.readAllBytes(), UTF_8).split("\0")) {
                try {
                    System.out.println(send(connection, statement.split("\1")));
                } catch (SQLException | InvocationTargetException error) {
                    System.out.println("{\"error\":" + quote(error instanceof SQLException ? error : error.getCause()) + "}");
                }
            }
        }
    }

    static String send(Connection connection, String[] parts) throws Exception {
        if (parts[0].startsWith("@")) {
            Object result = DatabaseMetaData.class.getMethod(parts[0].substring(1)).invoke(connection.getMetaData());
            return result instanceof ResultSet rows ? print(rows) : print(List.of(quote("value")), List.of(quote("text")), List.of(List.of(quote(result))));
        }
        try (var statement = connection.prepareStatement(parts[0])) {
            for (int at = 1; at < parts.length; at++) {
                try (var query = connection.createStatement(); var value = query.executeQuery(parts[at])) {
                    value.next();
                    statement.setObject(at, value.getObject(1));
                }
            }
            return statement.execute() ? print(statement.getResultSet()) : print(List.of(), List.of(), List.of());
        }
    }

    static String print(ResultSet result) throws SQLException {
        var columns = result.getMetaData();
        List<String> names = new ArrayList<>(), types = new ArrayList<>();
        for (int at = 1; at <= columns.getColumnCount(); at++) {
            names.add(quote(columns.getColumnLabel(at)));
            types.add(quote(columns.getColumnTypeName(at)));
        }
        List<List<String>> rows = new ArrayList<>();
        while (result.next()) {
            List<String> row = new ArrayList<>();
            for (int at = 1; at <= names.size(); at++) {
                Object value = result.getObject(at);
                row.add(quote(value instanceof Array array ? Arrays.deepToString((Object[]) array.getArray()) : value));
            }
            rows.add(row);
        }
        return print(names, types, rows);
    }

    static String print(List<String> names, List<String> types, List<List<String>> rows) {
        return "{\"names\":" + names + ",\"types\":" + types + ",\"rows\":" + rows + "}";
    }

    static String quote(Object value) {
        if (value == null) return "null";
        var text = new StringBuilder("\"");
        for (char c : value.toString().toCharArray()) text.append(c < ' ' || c > '~' || c == '"' || c == '\\' ? String.format("\\u%04x", (int) c) : c);
        return text + "\"";
    }
}

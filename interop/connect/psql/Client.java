import java.math.BigDecimal;
import java.sql.*;

/** Prints what JDBC gets from a server. The arguments are a URL and an endless query. */
public class Client {
    public static void main(String[] arguments) throws Exception {
        try (Connection connection = DriverManager.getConnection(arguments[0])) {
            var query = connection.prepareStatement("SELECT * FROM t WHERE id = ? OR price = ? OR name = ? OR at = ? OR day = ? OR (ok = ? AND x = ?) ORDER BY id");
            // From the sixth run on, the statement is prepared and the values are binary.
            for (int id = 0; id < 12; id++) {
                query.setLong(1, id);
                query.setBigDecimal(2, new BigDecimal("1E-10"));
                query.setString(3, "' OR ''='");
                query.setTimestamp(4, new Timestamp(1709210096500L));
                query.setDate(5, java.sql.Date.valueOf("1969-12-31"));
                query.setBoolean(6, true);
                query.setDouble(7, 0.1);
                print(query.executeQuery(), "id", "n", "x", "price", "name", "ok", "day", "at");
            }
            var unrun = connection.prepareStatement("SELECT price FROM t WHERE id = ?");
            System.out.println(unrun.getMetaData().getScale(1) + " " + unrun.getParameterMetaData().getParameterTypeName(1));

            var catalog = connection.getMetaData();
            print(catalog.getSchemas(), "TABLE_SCHEM");
            print(catalog.getCatalogs());
            print(catalog.getTables(null, "public", "%", new String[] {"TABLE", "VIEW", "MATERIALIZED VIEW"}), "TABLE_NAME", "TABLE_TYPE");
            print(catalog.getColumns(null, "public", "t", "%"), "COLUMN_NAME", "DATA_TYPE", "TYPE_NAME", "COLUMN_SIZE", "DECIMAL_DIGITS", "IS_NULLABLE");
            print(catalog.getPrimaryKeys(null, "public", "Pairs"), "COLUMN_NAME", "KEY_SEQ", "PK_NAME");
            print(catalog.getIndexInfo(null, "public", "Pairs", false, true), "INDEX_NAME", "COLUMN_NAME", "NON_UNIQUE", "ASC_OR_DESC");
            print(catalog.getImportedKeys(null, "public", "t"), "FK_NAME");

            var statement = connection.createStatement();
            statement.setQueryTimeout(1);
            try {
                statement.executeQuery(arguments[1]);
            } catch (SQLException error) {
                System.out.println(error.getSQLState());
            }
            connection.setAutoCommit(false);
            statement.setQueryTimeout(0);
            statement.setFetchSize(2);
            print(statement.executeQuery("SELECT id FROM t ORDER BY id"), "id");
            connection.commit();
        }
    }

    static void print(ResultSet rows, String... columns) throws SQLException {
        while (rows.next()) {
            for (String column : columns) System.out.println(column + " " + rows.getObject(column));
        }
    }
}

// A client for Client.cs, with JDBC: java Client.java
import java.io.*;
import java.sql.*;
import java.util.Properties;
import org.postgresql.PGConnection;

class Client {
    static String run(String order, String url) throws Exception {
        var login = new Properties();
        login.setProperty("user", System.getenv("PGUSER"));
        login.setProperty("password", System.getenv("PGPASSWORD"));
        try (var db = DriverManager.getConnection(url, login)) {
            return order.equals("node") ? node(db) : order.equals("copy") ? copy(db) : write(db);
        }
    }

    static String node(Connection db) throws Exception {
        var row = db.createStatement().executeQuery("SELECT current_setting('pgraft.node_id')");
        row.next();
        return row.getString(1);
    }

    static String copy(Connection db) throws Exception {
        var rows = new StringBuilder();
        for (int n = 0; n < 20000; n++) {
            rows.append(n).append('\t').append("x".repeat(1000)).append('\n');
        }
        db.unwrap(PGConnection.class).getCopyAPI()
            .copyIn("COPY loaded FROM STDIN", new ByteArrayInputStream(rows.toString().getBytes()));
        return "copied";
    }

    static String write(Connection db) throws Exception {
        db.setAutoCommit(false);
        var statement = db.prepareStatement("SELECT write(?)");
        int count = 0;
        for (boolean goesOn = true; goesOn; count++) {
            statement.setString(1, "jdbc");
            var row = statement.executeQuery();
            goesOn = row.next() && row.getBoolean(1);
            Thread.sleep(20);
            db.commit();
        }
        return "" + count;
    }

    public static void main(String[] given) throws Exception {
        var orders = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = orders.readLine()) != null;) {
            try {
                System.out.println(run(line.split(" ")[0], line.split(" ")[1]));
            } catch (Exception error) {
                System.out.println("error: " + error.toString().replace('\n', ' '));
            }
        }
    }
}

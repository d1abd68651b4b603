import java.math.BigDecimal;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.Statement;

/** Batches, generated keys and metadata through JDBC. The argument is the URL. */
class Jdbc {
    public static void main(String[] arguments) throws Exception {
        try (var db = DriverManager.getConnection(arguments[0])) {
            db.createStatement().execute("CREATE TABLE jdbc (id INT AUTO_INCREMENT PRIMARY KEY, price DECIMAL(6,2))");
            db.setTransactionIsolation(Connection.TRANSACTION_SERIALIZABLE);
            db.setAutoCommit(false);
            var insert = db.prepareStatement("INSERT INTO jdbc (price) VALUES (?)", Statement.RETURN_GENERATED_KEYS);
            for (var price : new String[] {"0.10", "0.20"}) {
                insert.setBigDecimal(1, new BigDecimal(price));
                insert.addBatch();
            }
            insert.executeBatch();
            var keys = insert.getGeneratedKeys();
            assert keys.next() && keys.getInt(1) == 1;
            db.commit();
            var sum = db.prepareStatement("SELECT SUM(price) FROM jdbc").executeQuery();
            assert sum.next() && sum.getObject(1).equals(new BigDecimal("0.30"));
            var columns = db.getMetaData().getColumns("test", null, "jdbc", "price");
            assert columns.next() && columns.getInt("DECIMAL_DIGITS") == 2;
        }
    }
}

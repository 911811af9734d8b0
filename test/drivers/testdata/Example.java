import com.zaxxer.hikari.HikariConfig;
import com.zaxxer.hikari.HikariDataSource;
import java.sql.SQLException;

/** Writes through a pool with the properties in the file args[0]. See ../connecting_test.go. */
class Example {
  public static void main(String[] args) throws InterruptedException {
    var config = new HikariConfig(args[0]);
    config.setUsername(System.getenv("DB_USER"));
    config.setPassword(System.getenv("DB_PASSWORD"));
    config.setMaximumPoolSize(2);
    config.setInitializationFailTimeout(120_000);
    try (var pool = new HikariDataSource(config)) {
      for (long id = 1; ; id++) {
        try (var db = pool.getConnection(); var insert = db.prepareStatement("INSERT INTO entries (client, id) VALUES (?, ?)")) {
          insert.setString(1, System.getenv("CLIENT"));
          insert.setLong(2, id);
          insert.executeUpdate();
          System.out.println("done " + id);
        } catch (SQLException err) {
          System.out.println("failed " + id + " " + err.getErrorCode() + " " + err.getMessage().replace('\n', ' '));
        }
        Thread.sleep(100);
      }
    }
  }
}

import com.zaxxer.hikari.HikariConfig;
import com.zaxxer.hikari.HikariDataSource;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.ArrayList;

/** Holds sessions of a pool with the properties in pool.properties. See ../../connecting_test.go. */
class Sessions {
  public static void main(String[] args) throws Exception {
    int count = Integer.parseInt(System.getenv("SESSIONS"));
    var config = new HikariConfig("pool.properties");
    config.setUsername(System.getenv("DB_USER"));
    config.setPassword(System.getenv("DB_PASSWORD"));
    config.setMaximumPoolSize(count);
    var pool = new HikariDataSource(config);
    var sessions = new ArrayList<Connection>();
    for (int i = 0; i < count; i++) {
      var db = pool.getConnection();
      execute(db, "SET @mine = 7");
      write(db);
      sessions.add(db);
    }
    System.out.println("open");
    System.in.read();
    for (var db : sessions) {
      System.out.println(check(db));
    }
    System.exit(0);
  }

  /** Stores two rows. A driver can change its connection at a rollback and at a commit. */
  static void write(Connection db) throws SQLException {
    var insert = "INSERT INTO entries (account) VALUES (CURRENT_USER())";
    db.setAutoCommit(false);
    execute(db, insert);
    var savepoint = db.setSavepoint();
    execute(db, insert);
    db.rollback(savepoint);
    execute(db, insert);
    db.commit();
    db.setAutoCommit(true);
  }

  static void execute(Connection db, String sql) throws SQLException {
    try (var statement = db.createStatement()) {
      statement.execute(sql);
    }
  }

  static String check(Connection db) {
    try (var statement = db.createStatement(); var row = statement.executeQuery("SELECT @mine")) {
      row.next();
      return row.getInt(1) == 7 ? "kept" : "lost";
    } catch (SQLException error) {
      return "failed";
    }
  }
}

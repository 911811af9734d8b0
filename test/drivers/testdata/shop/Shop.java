import com.zaxxer.hikari.HikariConfig;
import com.zaxxer.hikari.HikariDataSource;
import java.sql.SQLException;
import java.util.concurrent.Executors;
import java.util.concurrent.atomic.AtomicLong;

/** The shop with HikariCP and MariaDB Connector/J. See ../../shop_test.go. */
class Shop {
  static final AtomicLong last = new AtomicLong();

  static int setting(String name) {
    return Integer.parseInt(System.getenv(name));
  }

  static void request(HikariDataSource pool, long id) throws SQLException, InterruptedException {
    System.out.println("stage " + id + " connect");
    try (var db = pool.getConnection()) {
      System.out.println("stage " + id + " begin");
      db.setAutoCommit(false);
      for (var text : System.getenv("STATEMENTS").split(";")) {
        try (var statement = db.prepareStatement(text)) {
          statement.setLong(1, id);
          statement.execute();
        }
        System.out.println("stage " + id + " transaction");
        Thread.sleep(setting("PAUSE"));
      }
      db.commit();
    }
  }

  static Void work(HikariDataSource pool) throws InterruptedException {
    while (true) {
      long id = last.incrementAndGet();
      try {
        request(pool, id);
        System.out.println("done " + id);
      } catch (SQLException | RuntimeException err) {
        System.out.println("failed " + id + " 0 " + err.toString().replace('\n', ' '));
      }
      Thread.sleep((long) (Math.random() * setting("THINK")));
    }
  }

  public static void main(String[] args) {
    var addresses = System.getenv("ADDRESSES");
    var mode = addresses.contains(",") ? "sequential:" : "";
    var config = new HikariConfig();
    config.setJdbcUrl("jdbc:mariadb:" + mode + "//" + addresses + "/shop?connectTimeout=3000&socketTimeout=30000&allowPublicKeyRetrieval=true");
    config.setUsername(System.getenv("DB_USER"));
    config.setPassword(System.getenv("DB_PASSWORD"));
    config.setInitializationFailTimeout(120_000);
    var pool = new HikariDataSource(config);
    // Only a running pool accepts a lifetime below 30 s, and applies it to new connections.
    pool.getHikariConfigMXBean().setMaxLifetime(setting("LIFETIME") * 1000L);
    pool.getHikariPoolMXBean().softEvictConnections();
    var workers = Executors.newCachedThreadPool();
    for (int i = 0; i < setting("WORKERS"); i++) {
      workers.submit(() -> work(pool));
    }
  }
}

import com.zaxxer.hikari.HikariConfig;
import com.zaxxer.hikari.HikariDataSource;
import java.time.Duration;
import java.util.Arrays;
import java.util.Properties;
import java.util.StringJoiner;
import javax.sql.DataSource;

/** One run of a service, cursor or migration program: its tenant, its connection pool, and what it has seen. */
class Run implements AutoCloseable {
    interface Program {
        void run(Run run) throws Exception;
    }

    /** The database of the service and cursor programs. */
    static final String DATABASE = "java";

    /** Exceeds the time for which the test pauses a run. */
    static final Duration TIMEOUT = Duration.ofMinutes(20);

    static {
        // HikariCP pings a connection that has been idle for 500 ms, so the commands would depend on timing.
        // Without the ping, it also cannot hide a closed session.
        System.setProperty("com.zaxxer.hikari.aliveBypassWindowMs", String.valueOf(TIMEOUT.toMillis()));
    }

    final Settings settings;
    final int tenant;
    private final int port;
    private final StringJoiner seen = new StringJoiner(" ");
    private HikariDataSource pool;

    Run(Settings settings, int port, int tenant) {
        this.settings = settings;
        this.port = port;
        this.tenant = tenant;
    }

    /** Returns the primary key of the tenant's row with the given number. */
    int id(int number) {
        return tenant * 1000 + number;
    }

    /** Adds values to the result. */
    void saw(Object... values) {
        seen.add(Arrays.deepToString(values));
    }

    String result() {
        return seen.toString();
    }

    /** The URL is unique, because Connector/J omits a query if it has cached the server's configuration for a URL. */
    String url(String database) {
        return "jdbc:%s://127.0.0.1:%d/%s?connectionAttributes=tenant:%d".formatted(settings.scheme(), port, database, tenant);
    }

    /** Returns HikariCP's properties for a pool of one connection, without the URL and the account. */
    Properties poolProperties() {
        var properties = new Properties();
        properties.setProperty("maximumPoolSize", "1");
        properties.setProperty("keepaliveTime", "0");
        properties.setProperty("connectionTimeout", String.valueOf(TIMEOUT.toMillis()));
        properties.setProperty("validationTimeout", String.valueOf(TIMEOUT.toMillis()));
        // Without a query, a new pool tests its first connection with a fixed timeout of one second.
        properties.setProperty("connectionTestQuery", "/* ping */ SELECT 1");
        return properties;
    }

    HikariConfig poolConfig(String database) {
        var config = new HikariConfig(poolProperties());
        config.setJdbcUrl(url(database));
        config.setUsername(System.getenv("DB_USER"));
        config.setPassword(System.getenv("DB_PASSWORD"));
        settings.properties().forEach(config::addDataSourceProperty);
        return config;
    }

    /** Opens the run's pool on the services' database. */
    DataSource openPool() {
        return openPool(poolConfig(DATABASE));
    }

    /** Opens the run's pool, which is closed with the run. */
    DataSource openPool(HikariConfig config) {
        pool = new HikariDataSource(config);
        return pool;
    }

    @Override
    public void close() {
        if (pool != null) {
            pool.close();
        }
    }
}

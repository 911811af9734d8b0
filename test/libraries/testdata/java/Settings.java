import java.util.HashMap;
import java.util.List;
import java.util.Map;

/** A JDBC driver and its properties. */
record Settings(String name, String scheme, Map<String, String> properties) {
    static final Settings CONNECTOR_J_DEFAULT = new Settings("connectorj", "mysql", Map.of());

    /** HikariCP's advice for MySQL. */
    static final Settings CONNECTOR_J_TUNED = new Settings("connectorj-tuned", "mysql", Map.of(
            "cachePrepStmts", "true",
            "prepStmtCacheSize", "250",
            "prepStmtCacheSqlLimit", "2048",
            "useServerPrepStmts", "true",
            "useLocalSessionState", "true",
            "rewriteBatchedStatements", "true",
            "cacheResultSetMetadata", "true",
            "cacheServerConfiguration", "true",
            "elideSetAutoCommits", "true",
            "maintainTimeStats", "false"));

    /** Without TLS or the server's RSA key, this driver cannot complete an account's first login. */
    static final Settings MARIADB_DEFAULT = new Settings("mariadb", "mariadb", Map.of("sslMode", "trust"));

    /** HikariCP's advice for prepared statements. With rewriteBatchedStatements, this driver would not prepare any. */
    static final Settings MARIADB_TUNED = MARIADB_DEFAULT.with("mariadb-tuned", Map.of(
            "cachePrepStmts", "true",
            "prepStmtCacheSize", "250",
            "useServerPrepStmts", "true"));

    static final List<Settings> CONNECTOR_J = List.of(CONNECTOR_J_DEFAULT, CONNECTOR_J_TUNED);
    static final List<Settings> ALL = List.of(CONNECTOR_J_DEFAULT, CONNECTOR_J_TUNED, MARIADB_DEFAULT, MARIADB_TUNED);

    /** Makes Connector/J read each result through a server-side cursor. */
    Settings withCursors() {
        return with(name, Map.of("useCursorFetch", "true", "defaultFetchSize", "2"));
    }

    private Settings with(String newName, Map<String, String> more) {
        var all = new HashMap<>(properties);
        all.putAll(more);
        return new Settings(newName, scheme, all);
    }

    /** Returns the fetch size with which the driver streams a result. */
    int streamingFetchSize() {
        return scheme.equals("mysql") ? Integer.MIN_VALUE : 1;
    }
}

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.Map.entry;

import java.io.ByteArrayInputStream;
import java.io.StringReader;
import java.sql.CallableStatement;
import java.sql.Types;
import java.util.Map;
import java.util.function.Consumer;
import java.util.stream.IntStream;
import org.springframework.dao.DuplicateKeyException;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.jdbc.core.simple.SimpleJdbcCall;
import org.springframework.jdbc.support.GeneratedKeyHolder;
import org.springframework.jdbc.support.JdbcTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.support.TransactionTemplate;

/** The transactions of an order service with Spring JDBC. */
class SpringService {
    static final Map<String, Run.Program> PROGRAMS = Map.ofEntries(
            entry("nested", inTransaction(SpringService::nested)),
            entry("batches", inTransaction(SpringService::batches)),
            entry("locking-read-and-key", inTransaction(SpringService::placeOrder)),
            entry("max-rows", inTransaction(SpringService::maxRows)),
            entry("streaming", inTransaction(SpringService::streaming)),
            entry("large-objects", inTransaction(SpringService::largeObjects)),
            entry("caught-duplicate", inTransaction(SpringService::caughtDuplicate)),
            entry("procedure", inTransaction(SpringService::procedure)),
            entry("procedure-autocommit", run -> new SpringService(run).callableStatement()),
            entry("upsert", inTransaction(SpringService::upsert)),
            entry("upsert-read-committed", run -> new SpringService(run).upsertReadCommitted()));

    static final String CHARGE = "UPDATE customers SET balance = balance - ? WHERE id = ?";
    static final String TAKE = "UPDATE products SET stock = stock - ? WHERE id = ?";
    static final String ADD_PRODUCT = "INSERT INTO products (id, tenant, name, stock) VALUES (?, ?, ?, ?)";
    static final String PRODUCTS = "SELECT name, stock FROM products WHERE id BETWEEN ? AND ? ORDER BY id";

    final Run run;
    final JdbcTemplate jdbc;
    final JdbcTransactionManager manager;

    SpringService(Run run) {
        var pool = run.openPool();
        this.run = run;
        jdbc = new JdbcTemplate(pool);
        manager = new JdbcTransactionManager(pool);
    }

    static Run.Program inTransaction(Consumer<SpringService> body) {
        return run -> {
            var service = new SpringService(run);
            new TransactionTemplate(service.manager).executeWithoutResult(status -> body.accept(service));
        };
    }

    void charge(int amount) {
        run.saw(jdbc.update(CHARGE, amount, run.id(1)));
    }

    /** Its statements also have a query timeout. */
    void lockingRead() {
        jdbc.setQueryTimeout((int) Run.TIMEOUT.toSeconds());
        int stock = jdbc.queryForObject("SELECT stock FROM products WHERE id = ? FOR UPDATE", Integer.class, run.id(1));
        run.saw(stock, jdbc.update("UPDATE products SET stock = ? WHERE id = ?", stock - 1, run.id(1)));
    }

    /** The first nested transaction is rolled back, and the second one is kept. */
    void nested() {
        var nested = new TransactionTemplate(manager);
        nested.setPropagationBehavior(TransactionDefinition.PROPAGATION_NESTED);
        nested.executeWithoutResult(status -> {
            charge(50);
            status.setRollbackOnly();
        });
        nested.executeWithoutResult(status -> charge(5));
    }

    /** If it rewrites batches, Connector/J sends four or more updates as one query with several statements. */
    void batches() {
        var products = IntStream.rangeClosed(11, 14).mapToObj(n -> new Object[] {run.id(n), run.tenant, "part " + n, n});
        run.saw(jdbc.batchUpdate(ADD_PRODUCT, products.toList()));
        var sales = IntStream.rangeClosed(1, 4).mapToObj(n -> new Object[] {n, run.id(n)});
        run.saw(jdbc.batchUpdate(TAKE, sales.toList()));
    }

    void placeOrder() {
        lockingRead();
        var key = new GeneratedKeyHolder();
        run.saw(JdbcClient.create(jdbc).sql("INSERT INTO orders (tenant, note) VALUES (?, ?)").params(run.tenant, "new").update(key));
        long order = key.getKey().longValue();
        run.saw(jdbc.update("INSERT INTO order_lines (id, tenant, order_id, quantity) VALUES (?, ?, ?, 3)", run.id(1), run.tenant, order));
        run.saw(jdbc.queryForMap("SELECT note, quantity FROM orders o JOIN order_lines l ON l.order_id = o.id"
                + " WHERE l.id = ? AND o.tenant = l.tenant", run.id(1)));
    }

    void maxRows() {
        var limited = new JdbcTemplate(jdbc.getDataSource());
        limited.setMaxRows(2);
        run.saw(limited.queryForList(PRODUCTS, run.id(1), run.id(9)));
        charge(2);
    }

    void streaming() {
        var streaming = new JdbcTemplate(jdbc.getDataSource());
        streaming.setFetchSize(run.settings.streamingFetchSize());
        streaming.query(PRODUCTS, row -> {
            run.saw(row.getString("name"), row.getInt("stock"));
        }, run.id(1), run.id(9));
        charge(3);
    }

    void largeObjects() {
        var scan = "0123456789".repeat(2000).getBytes(UTF_8);
        run.saw(jdbc.update("INSERT INTO documents (id, tenant, body, scan) VALUES (?, ?, ?, ?)", statement -> {
            statement.setInt(1, run.id(1));
            statement.setInt(2, run.tenant);
            statement.setClob(3, new StringReader("An invoice."));
            statement.setBinaryStream(4, new ByteArrayInputStream(scan), scan.length);
        }));
        charge(4);
    }

    void caughtDuplicate() {
        try {
            jdbc.update(ADD_PRODUCT, run.id(1), run.tenant, "bolt", 7);
        } catch (DuplicateKeyException exists) {
            run.saw("duplicate", jdbc.update(TAKE, -7, run.id(1)));
        }
    }

    /** Spring looks up the procedure's parameters. */
    void procedure() {
        var withdraw = new SimpleJdbcCall(jdbc).withCatalogName(Run.DATABASE).withProcedureName("withdraw");
        run.saw(withdraw.execute(run.id(1), 6).get("remainder"));
    }

    /** Has an INOUT parameter, and no transaction. */
    void callableStatement() {
        run.saw(jdbc.execute("{call restock(?, ?)}", (CallableStatement call) -> {
            call.setInt(1, run.id(1));
            call.setInt(2, 8);
            call.registerOutParameter(2, Types.INTEGER);
            call.execute();
            return call.getInt(2);
        }));
    }

    /** The first statement updates a row, and the second one inserts a row. */
    void upsert() {
        var upsert = ADD_PRODUCT + " ON DUPLICATE KEY UPDATE stock = stock + VALUES(stock)";
        run.saw(jdbc.update(upsert, run.id(1), run.tenant, "bolt", 9));
        run.saw(jdbc.update(upsert, run.id(11), run.tenant, "hinge", 9));
    }

    void upsertReadCommitted() {
        var transaction = new TransactionTemplate(manager);
        transaction.setIsolationLevel(TransactionDefinition.ISOLATION_READ_COMMITTED);
        transaction.executeWithoutResult(status -> upsert());
    }
}

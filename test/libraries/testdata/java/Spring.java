import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.jdbc.support.JdbcTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.support.TransactionTemplate;

/** Spring JDBC with PROPAGATION_NESTED, on Connector/J. */
class Spring {
    static final String ADD = "UPDATE accounts SET balance = balance + ? WHERE id = ?";

    static void run(Transfer transfer) {
        var source = new DriverManagerDataSource(transfer.url, transfer.user, transfer.password);
        var jdbc = new JdbcTemplate(source);
        var manager = new JdbcTransactionManager(source);
        var nested = new TransactionTemplate(manager);
        nested.setPropagationBehavior(TransactionDefinition.PROPAGATION_NESTED);
        new TransactionTemplate(manager).executeWithoutResult(outer -> {
            jdbc.update(ADD, -10, transfer.debit);
            jdbc.queryForObject("SELECT rate FROM rates", Integer.class);
            transfer.handle(() -> nested.executeWithoutResult(inner -> {
                jdbc.queryForObject("SELECT rate FROM rates", Integer.class);
                jdbc.update(ADD, 1, transfer.fee);
                transfer.finishBlock();
            }));
            jdbc.update(ADD, 10, transfer.credit);
        });
    }
}

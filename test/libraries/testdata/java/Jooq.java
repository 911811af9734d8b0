import java.util.function.Consumer;
import org.jooq.DSLContext;
import org.jooq.Field;
import org.jooq.Table;
import org.jooq.impl.DSL;

/** jOOQ on Connector/J. It reads the warnings of a statement although the application does not ask for them. */
class Jooq {
    static final Table<?> ACCOUNTS = DSL.table("accounts");
    static final Field<Integer> ID = DSL.field("id", Integer.class);
    static final Field<Integer> BALANCE = DSL.field("balance", Integer.class);

    /** The account exists, so the statement only causes a warning. */
    static void insertIgnore(Transfer transfer) {
        run(transfer, sql -> sql.insertInto(ACCOUNTS, ID, BALANCE).values(transfer.fee, 0).onDuplicateKeyIgnore().execute());
    }

    /** The server warns that VALUES() is deprecated. */
    static void upsert(Transfer transfer) {
        run(transfer, sql -> {
            sql.insertInto(ACCOUNTS, ID, BALANCE).values(transfer.fee, 1)
                    .onDuplicateKeyUpdate().set(BALANCE, DSL.field("accounts.balance + VALUES(balance)", Integer.class)).execute();
            transfer.charged = true;
        });
    }

    static void run(Transfer transfer, Consumer<DSLContext> statementWithWarning) {
        try (var context = DSL.using(transfer.url, transfer.user, transfer.password)) {
            context.transaction(configuration -> {
                var sql = configuration.dsl();
                add(sql, transfer.debit, -10);
                sql.select(DSL.field("rate")).from("rates").fetch();
                statementWithWarning.accept(sql);
                add(sql, transfer.credit, 10);
            });
        }
    }

    static void add(DSLContext sql, int account, int amount) {
        sql.update(ACCOUNTS).set(BALANCE, BALANCE.plus(amount)).where(ID.eq(account)).execute();
    }
}

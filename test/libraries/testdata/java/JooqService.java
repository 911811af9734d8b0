import static org.jooq.impl.DSL.field;
import static org.jooq.impl.DSL.groupConcat;
import static org.jooq.impl.DSL.multiset;
import static org.jooq.impl.DSL.name;
import static org.jooq.impl.DSL.select;
import static org.jooq.impl.DSL.table;

import java.util.Map;
import java.util.function.BiConsumer;
import org.jooq.DSLContext;
import org.jooq.Field;
import org.jooq.InsertValuesStep4;
import org.jooq.Query;
import org.jooq.SQLDialect;
import org.jooq.Table;
import org.jooq.impl.DSL;

/** The transactions of an order service with jOOQ, which reads the warnings of each statement. */
class JooqService {
    static final Map<String, Run.Program> PROGRAMS = Map.of(
            "insert-ignore-and-upsert", inTransaction(JooqService::writeWithWarnings),
            "group-concat", JooqService::groupConcatWithMultiQueries,
            "nested-batch", inTransaction(JooqService::nestedBatch));

    static final Table<?> PRODUCTS = table(name("products"));
    static final Field<Integer> ID = field(name("id"), Integer.class);
    static final Field<Integer> TENANT = field(name("tenant"), Integer.class);
    static final Field<String> NAME = field(name("name"), String.class);
    static final Field<Integer> STOCK = field(name("stock"), Integer.class);

    static Run.Program inTransaction(BiConsumer<DSLContext, Run> body) {
        return run -> DSL.using(run.openPool(), SQLDialect.MYSQL).transaction(transaction -> body.accept(transaction.dsl(), run));
    }

    static Query take(DSLContext sql, int product) {
        return sql.update(PRODUCTS).set(STOCK, STOCK.minus(1)).where(ID.eq(product));
    }

    static InsertValuesStep4<?, ?, ?, ?, ?> insertExisting(DSLContext sql, Run run) {
        return sql.insertInto(PRODUCTS, ID, TENANT, NAME, STOCK).values(run.id(1), run.tenant, "bolt", 5);
    }

    /** The server warns of the ignored row, and that VALUES() is deprecated. */
    static void writeWithWarnings(DSLContext sql, Run run) {
        run.saw(take(sql, run.id(3)).execute());
        run.saw(insertExisting(sql, run).onDuplicateKeyIgnore().execute());
        var sum = field(name("products", "stock"), Integer.class).plus(field("VALUES({0})", Integer.class, STOCK));
        run.saw(insertExisting(sql, run).onDuplicateKeyUpdate().set(STOCK, sum).execute());
        run.saw(take(sql, run.id(2)).execute());
    }

    /** Within each query, jOOQ raises group_concat_max_len and restores it. So it requires allowMultiQueries. */
    static void groupConcatWithMultiQueries(Run run) {
        var config = run.poolConfig(Run.DATABASE);
        config.addDataSourceProperty("allowMultiQueries", "true");
        DSL.using(run.openPool(config), SQLDialect.MYSQL).transaction(transaction -> aggregate(transaction.dsl(), run));
    }

    static void aggregate(DSLContext sql, Run run) {
        var own = ID.between(run.id(1), run.id(9));
        run.saw(take(sql, run.id(1)).execute());
        run.saw(sql.select(groupConcat(NAME).orderBy(NAME)).from(PRODUCTS).where(own).fetchSingle().value1());
        run.saw(sql.select(multiset(select(NAME, STOCK).from(PRODUCTS).where(own).orderBy(ID))).fetchSingle().value1().formatCSV(false));
    }

    static void nestedBatch(DSLContext sql, Run run) {
        run.saw(take(sql, run.id(5)).execute());
        sql.transaction(nested -> {
            var batch = nested.dsl().batch(take(nested.dsl(), 0));
            for (int n = 1; n <= 4; n++) {
                batch.bind(n, run.id(n));
            }
            run.saw(batch.execute());
        });
    }
}

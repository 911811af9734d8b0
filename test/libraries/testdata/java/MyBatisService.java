import java.util.Map;
import org.apache.ibatis.annotations.Insert;
import org.apache.ibatis.annotations.Param;
import org.apache.ibatis.annotations.Select;
import org.apache.ibatis.annotations.SelectKey;
import org.apache.ibatis.annotations.Update;
import org.apache.ibatis.mapping.Environment;
import org.apache.ibatis.session.Configuration;
import org.apache.ibatis.session.ExecutorType;
import org.apache.ibatis.session.SqlSessionFactory;
import org.apache.ibatis.session.SqlSessionFactoryBuilder;
import org.apache.ibatis.transaction.jdbc.JdbcTransactionFactory;

/** The transactions of an order service with MyBatis. */
class MyBatisService {
    static final Map<String, Run.Program> PROGRAMS = Map.of(
            "select-key-autocommit", MyBatisService::selectKeyInAutocommit,
            "select-key-and-clob", MyBatisService::selectKeyAndClob,
            "batch", MyBatisService::batch);

    public static class Order {
        public long id;
        public int tenant;
        public String note;
    }

    public interface Shop {
        @Insert("INSERT INTO orders (tenant, note) VALUES (#{tenant}, #{note})")
        @SelectKey(statement = "SELECT LAST_INSERT_ID()", keyProperty = "id", before = false, resultType = long.class)
        int addOrder(Order order);

        @Select("SELECT note FROM orders WHERE id = #{id} AND tenant = #{tenant}")
        String note(Order order);

        @Insert("INSERT INTO documents (id, tenant, body) VALUES (#{id}, #{tenant}, #{body,jdbcType=CLOB})")
        int addDocument(@Param("id") int id, @Param("tenant") int tenant, @Param("body") String body);

        @Update("UPDATE products SET stock = stock - #{quantity} WHERE id = #{id}")
        void take(@Param("id") int id, @Param("quantity") int quantity);
    }

    static SqlSessionFactory factory(Run run) {
        var configuration = new Configuration(new Environment("shop", new JdbcTransactionFactory(), run.openPool()));
        configuration.addMapper(Shop.class);
        return new SqlSessionFactoryBuilder().build(configuration);
    }

    static void addOrder(Shop shop, Run run) {
        var order = new Order();
        order.tenant = run.tenant;
        order.note = "by telephone";
        run.saw(shop.addOrder(order), shop.note(order));
    }

    static void selectKeyInAutocommit(Run run) {
        try (var session = factory(run).openSession(true)) {
            addOrder(session.getMapper(Shop.class), run);
        }
    }

    static void selectKeyAndClob(Run run) {
        try (var session = factory(run).openSession()) {
            var shop = session.getMapper(Shop.class);
            addOrder(shop, run);
            run.saw(shop.addDocument(run.id(1), run.tenant, "A short text"));
            session.commit();
        }
    }

    static void batch(Run run) {
        try (var session = factory(run).openSession(ExecutorType.BATCH)) {
            var shop = session.getMapper(Shop.class);
            for (int n = 1; n <= 4; n++) {
                shop.take(run.id(n), n);
            }
            session.flushStatements().forEach(result -> run.saw(result.getUpdateCounts()));
            session.commit();
        }
    }
}

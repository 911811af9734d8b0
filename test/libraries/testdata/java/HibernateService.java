import jakarta.persistence.Column;
import jakarta.persistence.Entity;
import jakarta.persistence.GeneratedValue;
import jakarta.persistence.GenerationType;
import jakarta.persistence.Id;
import jakarta.persistence.Inheritance;
import jakarta.persistence.InheritanceType;
import jakarta.persistence.JoinColumn;
import jakarta.persistence.LockModeType;
import jakarta.persistence.ManyToOne;
import jakarta.persistence.Table;
import jakarta.persistence.Version;
import java.util.Map;
import java.util.function.BiConsumer;
import org.hibernate.Session;
import org.hibernate.SessionFactory;
import org.hibernate.cfg.Configuration;

/** The transactions of an order service with Hibernate. */
class HibernateService {
    static final Map<String, Run.Program> PROGRAMS = Map.of(
            "identity-and-batch", inTransaction(HibernateService::placeOrder),
            "paging-and-locks", inTransaction(HibernateService::browseAndBuy),
            "joined-bulk", inTransaction(HibernateService::settlePayments));

    /**
     * All runs share the factory, so it starts without a connection. The dialect is explicit, because with MariaDB's
     * driver, Hibernate would choose SQL that MySQL rejects.
     */
    static final SessionFactory FACTORY = new Configuration()
            .addAnnotatedClasses(Customer.class, Product.class, Purchase.class, Line.class, Payment.class, CardPayment.class)
            .setProperty("hibernate.dialect", "org.hibernate.dialect.MySQLDialect")
            .setProperty("hibernate.boot.allow_jdbc_metadata_access", false)
            .setProperty("hibernate.jdbc.batch_size", 20)
            .buildSessionFactory();

    @Entity(name = "Customer")
    @Table(name = "customers")
    static class Customer {
        @Id int id;
        int balance;
        @Version int version;
    }

    @Entity(name = "Product")
    @Table(name = "products")
    static class Product {
        @Id int id;
        String name;
        int stock;
    }

    @Entity(name = "Purchase")
    @Table(name = "orders")
    static class Purchase {
        @Id @GeneratedValue(strategy = GenerationType.IDENTITY) Long id;
        int tenant;
        String note;
    }

    @Entity(name = "Line")
    @Table(name = "order_lines")
    static class Line {
        @Id int id;
        int tenant;
        @ManyToOne @JoinColumn(name = "order_id") Purchase purchase;
        int quantity;
    }

    @Entity(name = "Payment")
    @Table(name = "payments")
    @Inheritance(strategy = InheritanceType.JOINED)
    static class Payment {
        @Id int id;
        int amount;
    }

    @Entity(name = "CardPayment")
    @Table(name = "card_payments")
    static class CardPayment extends Payment {
        @Column(name = "card_state") String state;
    }

    static Run.Program inTransaction(BiConsumer<Session, Run> body) {
        return run -> {
            try (var connection = run.openPool().getConnection();
                    var session = FACTORY.withOptions().connection(connection).openSession()) {
                session.inTransaction(transaction -> body.accept(session, run));
            }
        };
    }

    static void placeOrder(Session session, Run run) {
        var purchase = new Purchase();
        purchase.tenant = run.tenant;
        purchase.note = "four lines";
        session.persist(purchase);
        for (int n = 1; n <= 4; n++) {
            var line = new Line();
            line.id = run.id(n);
            line.tenant = run.tenant;
            line.purchase = purchase;
            line.quantity = n;
            session.persist(line);
        }
        run.saw(session.createSelectionQuery("select sum(quantity) from Line where purchase.id = :id and purchase.tenant = :tenant", Long.class)
                .setParameter("id", purchase.id)
                .setParameter("tenant", run.tenant)
                .getSingleResult());
    }

    /** The product has a pessimistic lock, and the customer an optimistic one. */
    static void browseAndBuy(Session session, Run run) {
        page(session, run);
        var product = session.find(Product.class, run.id(1), LockModeType.PESSIMISTIC_WRITE);
        var customer = session.find(Customer.class, run.id(1));
        product.stock--;
        customer.balance -= 15;
        run.saw(product.stock, customer.balance, customer.version);
    }

    static void page(Session session, Run run) {
        var query = session.createSelectionQuery("from Product where id between :first and :last order by name", Product.class)
                .setParameter("first", run.id(1))
                .setParameter("last", run.id(9));
        run.saw(query.getResultCount());
        query.setFirstResult(2).setMaxResults(2).getResultList().forEach(product -> run.saw(product.name, product.stock));
    }

    /** Each statement affects two tables, so Hibernate collects the IDs in a temporary table. */
    static void settlePayments(Session session, Run run) {
        run.saw(session.createMutationQuery("update CardPayment set amount = amount + 1, state = 'settled' where id between :first and :last")
                .setParameter("first", run.id(1))
                .setParameter("last", run.id(2))
                .executeUpdate());
        run.saw(session.createMutationQuery("delete from CardPayment where id = :id and state = 'declined'")
                .setParameter("id", run.id(3))
                .executeUpdate());
    }
}

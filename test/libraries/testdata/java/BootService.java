import java.util.HashMap;
import java.util.Map;
import java.util.function.BiConsumer;
import org.springframework.boot.Banner;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.boot.logging.LoggingSystem;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.transaction.annotation.Isolation;
import org.springframework.transaction.annotation.Transactional;

/** A Spring Boot application. Each run starts its own, so that Spring Boot configures the pool and the transactions. */
class BootService {
    static final Map<String, Run.Program> PROGRAMS = Map.of(
            "plain", inApplication(Customers::transfer),
            "read-only", inApplication(Customers::report),
            "serializable", inApplication(Customers::payInterest));

    static {
        // The applications share the process, and must not configure its logging concurrently.
        System.setProperty(LoggingSystem.SYSTEM_PROPERTY, LoggingSystem.NONE);
    }

    @Configuration(proxyBeanMethods = false)
    @EnableAutoConfiguration
    static class Application {
        @Bean
        Customers customers(JdbcClient jdbc) {
            return new Customers(jdbc);
        }
    }

    static class Customers {
        private final JdbcClient jdbc;

        Customers(JdbcClient jdbc) {
            this.jdbc = jdbc;
        }

        @Transactional
        public void transfer(Run run) {
            run.saw(balance(run.id(1)));
            run.saw(add(run.id(1), -10), add(run.id(2), 10));
        }

        @Transactional(readOnly = true)
        public void report(Run run) {
            run.saw(balance(run.id(1)));
            run.saw(jdbc.sql("SELECT stock >= 30 AS ample, COUNT(*) AS n FROM products WHERE id BETWEEN ? AND ? GROUP BY 1 ORDER BY 1")
                    .params(run.id(1), run.id(9)).query().listOfRows());
        }

        @Transactional(isolation = Isolation.SERIALIZABLE)
        public void payInterest(Run run) {
            int interest = balance(run.id(1)) / 20;
            run.saw(interest, add(run.id(1), interest));
        }

        private int balance(int id) {
            return jdbc.sql("SELECT balance FROM customers WHERE id = ?").param(id).query(Integer.class).single();
        }

        private int add(int id, int amount) {
            return jdbc.sql("UPDATE customers SET balance = balance + ? WHERE id = ?").params(amount, id).update();
        }
    }

    static Run.Program inApplication(BiConsumer<Customers, Run> request) {
        return run -> {
            var application = new SpringApplicationBuilder(Application.class)
                    .bannerMode(Banner.Mode.OFF)
                    .logStartupInfo(false)
                    .registerShutdownHook(false)
                    .properties(properties(run));
            try (var context = application.run()) {
                request.accept(context.getBean(Customers.class), run);
            }
        };
    }

    static Map<String, Object> properties(Run run) {
        var properties = new HashMap<String, Object>();
        properties.put("spring.datasource.url", run.url(Run.DATABASE));
        properties.put("spring.datasource.username", System.getenv("DB_USER"));
        properties.put("spring.datasource.password", System.getenv("DB_PASSWORD"));
        run.poolProperties().forEach((key, value) -> properties.put("spring.datasource.hikari." + key, value));
        run.settings.properties().forEach((key, value) -> properties.put("spring.datasource.hikari.data-source-properties." + key, value));
        return properties;
    }
}

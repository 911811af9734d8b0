import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Map;
import java.util.TreeMap;
import java.util.function.Consumer;

/** Runs the Java programs. The Go package's comment describes the protocol. */
public class Runner {
    /** Runs a program for an account or a tenant, and returns the outcome. */
    interface Launcher {
        String launch(int port, int number) throws Exception;
    }

    static final Map<String, Launcher> PROGRAMS = new TreeMap<>();

    public static void main(String[] args) {
        addTransfer("spring", "plain", Spring::run);
        addTransfer("spring", "catch-own", Spring::run);
        addTransfer("spring", "catch-any", Spring::run);
        addTransfer("jooq", "insert-ignore", Jooq::insertIgnore);
        addTransfer("jooq", "upsert", Jooq::upsert);
        for (var settings : Settings.ALL) {
            add("service/spring-boot", settings, BootService.PROGRAMS);
            add("service/spring", settings, SpringService.PROGRAMS);
            add("service/hibernate", settings, HibernateService.PROGRAMS);
            add("service/mybatis", settings, MyBatisService.PROGRAMS);
            add("service/jooq", settings, JooqService.PROGRAMS);
            add("service/quartz", settings, QuartzService.PROGRAMS);
        }
        for (var settings : Settings.CONNECTOR_J) {
            add("cursor/spring", settings.withCursors(), SpringCursors.PROGRAMS);
        }
        for (var settings : FlywayMigrations.SETTINGS) {
            add("migration/flyway", settings, FlywayMigrations.PROGRAMS);
        }

        System.out.println(String.join(" ", PROGRAMS.keySet()));
        new BufferedReader(new InputStreamReader(System.in)).lines()
                .map(line -> line.split(" "))
                .forEach(words -> new Thread(() -> run(words[0], words[1], words[2])).start());
    }

    static void addTransfer(String library, String style, Consumer<Transfer> program) {
        PROGRAMS.put(library + "/" + style, (port, account) -> {
            var transfer = new Transfer(style, port, account);
            program.accept(transfer);
            return transfer.charged ? "charged" : "committed";
        });
    }

    static void add(String prefix, Settings settings, Map<String, Run.Program> programs) {
        programs.forEach((name, program) -> PROGRAMS.put(prefix + "/" + settings.name() + "/" + name, (port, tenant) -> {
            try (var run = new Run(settings, port, tenant)) {
                program.run(run);
                return "done " + run.result();
            }
        }));
    }

    static void run(String program, String port, String number) {
        String outcome;
        try {
            outcome = PROGRAMS.get(program).launch(Integer.parseInt(port), Integer.parseInt(number));
        } catch (Throwable error) {
            outcome = "failed " + describe(error);
        }
        System.out.println(number + " " + outcome.replaceAll("\\R", " "));
    }

    /** Adds the root cause, because some libraries omit the server's message from their own. */
    static String describe(Throwable error) {
        var root = error;
        while (root.getCause() != null) {
            root = root.getCause();
        }
        return root == error ? error.toString() : error + "; caused by " + root;
    }
}

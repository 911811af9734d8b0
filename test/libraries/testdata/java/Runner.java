import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Map;
import java.util.TreeMap;

/** Runs the Java programs. The Go package's comment describes the protocol. */
public class Runner {
    interface Program {
        void run(Transfer transfer) throws Exception;
    }

    static final Map<String, Program> PROGRAMS = new TreeMap<>(Map.ofEntries(
            Map.entry("spring/plain", Spring::run),
            Map.entry("spring/catch-own", Spring::run),
            Map.entry("spring/catch-any", Spring::run),
            Map.entry("jooq/insert-ignore", Jooq::insertIgnore),
            Map.entry("jooq/upsert", Jooq::upsert)));

    public static void main(String[] args) {
        System.out.println(String.join(" ", PROGRAMS.keySet()));
        new BufferedReader(new InputStreamReader(System.in)).lines()
                .map(line -> line.split(" "))
                .forEach(words -> new Thread(() -> run(words[0], words[1], words[2])).start());
    }

    static void run(String program, String port, String account) {
        var transfer = new Transfer(program.split("/")[1], Integer.parseInt(port), Integer.parseInt(account));
        String outcome;
        try {
            PROGRAMS.get(program).run(transfer);
            outcome = transfer.charged ? "charged" : "committed";
        } catch (Exception error) {
            outcome = "failed " + error.toString().replace('\n', ' ');
        }
        System.out.println(account + " " + outcome);
    }
}

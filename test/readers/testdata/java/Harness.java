import java.io.IOException;
import java.io.OutputStream;
import java.io.PrintStream;
import java.nio.file.Files;
import java.nio.file.Path;

/** The environment, input and output of a reader's program. See the package's doc.go. */
final class Harness {
  static final String HOST = System.getenv("DB_HOST");
  static final int PORT = Integer.parseInt(System.getenv("DB_PORT"));
  static final int NO_CONNECTION = 75; // an exit code

  private static final PrintStream EVENTS = System.out;

  static {
    System.setOut(System.err); // some tools log to the standard output
  }

  /** Returns a file of the recipe, in which each ${NAME} is replaced by that environment variable. */
  static String read(String file) throws IOException {
    var text = Files.readString(Path.of(file));
    for (var variable : System.getenv().entrySet()) {
      text = text.replace("${" + variable.getKey() + "}", variable.getValue());
    }
    return text;
  }

  /** Delivers whatever the program prints from now on. */
  static void deliverStandardOutput() {
    System.setOut(EVENTS);
  }

  static void deliver(String event) {
    EVENTS.println(event);
  }

  /** Returns when the program must stop. */
  static void awaitEndOfInput() throws IOException {
    System.in.transferTo(OutputStream.nullOutputStream());
  }

  /** Ends the program as a crash would, without shutdown hooks. */
  static void halt(Throwable failure) {
    if (failure != null) {
      failure.printStackTrace();
    }
    Runtime.getRuntime().halt(failure == null ? 0 : 1);
  }
}

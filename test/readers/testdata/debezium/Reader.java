import com.fasterxml.jackson.databind.ObjectMapper;
import io.debezium.engine.DebeziumEngine;
import io.debezium.engine.format.Json;
import java.io.IOException;
import java.sql.SQLException;
import java.util.Properties;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;

/** Runs Debezium's MySQL connector in the embedded engine. It takes a snapshot at its first start. */
public class Reader {
  static final String CONNECTION_EXCEPTION = "08"; // a class of SQLSTATE
  // Debezium 3.0 does not shut down while it tries to reconnect to a server that is down.
  static final int SHUTDOWN_SECONDS = 20;

  public static void main(String[] args) throws Exception {
    var engine = DebeziumEngine.create(Json.class)
        .using(settings())
        .using(Reader::ended)
        .notifying(event -> {
          if (event.value() != null) { // not a tombstone
            Harness.deliver(event.value());
          }
        })
        .build();
    new Thread(engine).start();
    Harness.awaitEndOfInput();
    CompletableFuture.delayedExecutor(SHUTDOWN_SECONDS, TimeUnit.SECONDS).execute(() -> Harness.halt(null));
    engine.close(); // a crash could leave a partly written file of offsets
  }

  /** The engine reconnects after it has lost its stream, but gives up if the server is not available by then. */
  static void ended(boolean success, String message, Throwable error) {
    for (var cause = error; cause != null; cause = cause.getCause()) {
      if (cause instanceof SQLException e && e.getSQLState() != null && e.getSQLState().startsWith(CONNECTION_EXCEPTION)) {
        error.printStackTrace();
        Runtime.getRuntime().halt(Harness.NO_CONNECTION);
      }
    }
    Harness.halt(success ? null : new IllegalStateException(message, error));
  }

  /** Returns the recipe's settings, with files in place of Kafka's topics for the offsets and the schema history. */
  static Properties settings() throws IOException {
    var settings = new ObjectMapper().readValue(Harness.read("connector.json"), Properties.class);
    settings.put("name", "reader");
    settings.put("offset.storage", "org.apache.kafka.connect.storage.FileOffsetBackingStore");
    settings.put("offset.storage.file.filename", "offsets");
    settings.put("offset.flush.interval.ms", "0"); // without a stored offset, a restart takes another snapshot
    settings.put("schema.history.internal", "io.debezium.storage.file.history.FileSchemaHistory");
    settings.put("schema.history.internal.file.filename", "history");
    return settings;
  }
}

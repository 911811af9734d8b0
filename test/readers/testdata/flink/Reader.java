import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.configuration.GlobalConfiguration;
import org.apache.flink.streaming.api.environment.LocalStreamEnvironment;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/**
 * Runs the recipe's job in a local Flink, as 'flink run' would in a cluster. The job continues from its latest
 * checkpoint, or takes a snapshot. Only a subclass of the environment can choose the one that a job gets.
 */
public class Reader extends StreamExecutionEnvironment {
  static final Path CHECKPOINTS = Path.of("checkpoints").toAbsolutePath();

  public static void main(String[] args) throws Exception {
    Harness.deliverStandardOutput();
    new Thread(Reader::runJob).start();
    Harness.awaitEndOfInput();
    Harness.halt(null);
  }

  static void runJob() {
    try {
      var local = new LocalStreamEnvironment(settings());
      initializeContextEnvironment(ignored -> local);
      ShopChanges.main(new String[0]);
      Harness.halt(null);
    } catch (Throwable failure) {
      Harness.halt(failure);
    }
  }

  /** Returns the recipe's config.yaml, with local addresses and a local directory for the checkpoints. */
  static Configuration settings() throws IOException {
    var settings = GlobalConfiguration.loadConfiguration(".");
    for (var key : List.of("rest.address", "rest.bind-address", "jobmanager.rpc.address", "jobmanager.bind-host",
        "taskmanager.host", "taskmanager.bind-host")) {
      settings.setString(key, "127.0.0.1");
    }
    settings.setString("rest.bind-port", "0");
    settings.setString("execution.checkpointing.dir", CHECKPOINTS.toUri().toString());
    latestCheckpoint().ifPresent(path -> settings.setString("execution.state-recovery.path", path.toUri().toString()));
    return settings;
  }

  static Optional<Path> latestCheckpoint() throws IOException {
    try (var files = Files.walk(Files.createDirectories(CHECKPOINTS))) {
      return files.filter(file -> file.endsWith("_metadata")).max(Comparator.comparing(file -> file.toFile().lastModified()));
    }
  }
}

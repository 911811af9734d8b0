import java.io.IOException;
import java.io.StringReader;
import java.util.Objects;
import java.util.Properties;

/** The recipe's instance.properties. A reader without GTIDs also gets the recipe's lines for a file and position. */
final class Settings {
  private final Properties unused = new Properties();

  Settings() throws IOException {
    unused.load(new StringReader(Harness.read("instance.properties")));
    if (System.getenv("START_GTIDS") == null) {
      unused.load(new StringReader(Harness.read("position.properties")));
    }
  }

  /** Returns a setting, which is empty if the recipe lacks it. Each setting can be taken only once. */
  String take(String name) {
    return Objects.toString(unused.remove("canal.instance." + name), "");
  }

  Long takeNumber(String name) {
    var text = take(name);
    return text.isEmpty() ? null : Long.valueOf(text);
  }

  /** Fails if the recipe has a setting that this program would ignore, and therefore not test. */
  void requireAllUsed() {
    if (!unused.isEmpty()) {
      throw new IllegalArgumentException("the program does not apply " + unused.keySet());
    }
  }
}

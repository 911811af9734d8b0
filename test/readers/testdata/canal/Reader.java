import com.alibaba.otter.canal.filter.aviater.AviaterRegexFilter;
import com.alibaba.otter.canal.parse.inbound.mysql.MysqlEventParser;
import com.alibaba.otter.canal.parse.index.MemoryLogPositionManager;
import com.alibaba.otter.canal.parse.support.AuthenticationInfo;
import com.alibaba.otter.canal.protocol.position.EntryPosition;
import com.alibaba.otter.canal.protocol.position.LogPosition;
import java.net.InetSocketAddress;

/**
 * Runs Canal's parser as a Canal server with the recipe's instance.properties does. Maven Central does not have the
 * server, which adds a queue for its clients.
 */
public class Reader {
  static final Saved<EntryPosition> POSITION = new Saved<>("position", EntryPosition.class);

  public static void main(String[] args) throws Exception {
    var settings = new Settings();
    ((ch.qos.logback.classic.Logger) org.slf4j.LoggerFactory.getLogger("ROOT")).setLevel(ch.qos.logback.classic.Level.WARN);
    var parser = configure(settings);
    settings.requireAllUsed();
    parser.setDestination("reader");
    parser.setSupportBinlogFormats("ROW,STATEMENT,MIXED");
    parser.setSupportBinlogImages("FULL,MINIMAL,NOBLOB");
    parser.setParallelThreadSize(1);
    parser.setEventSink(new Output());

    var positions = new MemoryLogPositionManager() {
      @Override
      public void persistLogPosition(String destination, LogPosition position) {
        super.persistLogPosition(destination, position);
        POSITION.store(position.getPostion());
      }
    };
    positions.start();
    parser.setLogPositionManager(positions);
    parser.start();
    Harness.awaitEndOfInput();
    Harness.halt(null);
  }

  /** Applies the settings as the server's file-instance.xml does. */
  static MysqlEventParser configure(Settings settings) {
    var parser = new MysqlEventParser() {
      {
        tableMetaTSDB = Boolean.parseBoolean(settings.take("tsdb.enable")) ? SchemaHistory.open() : null;
      }
    };
    var hostAndPort = settings.take("master.address").split(":");
    var address = new InetSocketAddress(hostAndPort[0], Integer.parseInt(hostAndPort[1]));
    parser.setMasterInfo(new AuthenticationInfo(address, settings.take("dbUsername"), settings.take("dbPassword")));
    parser.setSlaveId(settings.takeNumber("mysql.slaveId"));
    parser.setConnectionCharset(settings.take("connectionCharset"));
    parser.setIsGTIDMode(Boolean.parseBoolean(settings.take("gtidon")));
    parser.setMasterPosition(POSITION.load(firstPosition(settings)));
    parser.setEventFilter(new AviaterRegexFilter(settings.take("filter.regex")));
    parser.setEventBlackFilter(new AviaterRegexFilter(settings.take("filter.black.regex"), false));
    return parser;
  }

  static EntryPosition firstPosition(Settings settings) {
    var position = new EntryPosition();
    position.setJournalName(settings.take("master.journal.name"));
    position.setPosition(settings.takeNumber("master.position"));
    position.setTimestamp(settings.takeNumber("master.timestamp"));
    position.setGtid(settings.take("master.gtid"));
    return position;
  }
}

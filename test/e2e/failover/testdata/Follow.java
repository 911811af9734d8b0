// Follows a database with mysql-binlog-connector-java until the connection fails. The arguments, the
// environment and the output are those of the program in test/canal.

import com.github.shyiko.mysql.binlog.BinaryLogClient;
import com.github.shyiko.mysql.binlog.GtidSet;
import com.github.shyiko.mysql.binlog.event.*;
import com.github.shyiko.mysql.binlog.network.ServerException;
import java.io.Serializable;
import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.Map;

public class Follow extends BinaryLogClient.AbstractLifecycleListener {
    private final BinaryLogClient client;
    private final String database;
    private final Map<Long, TableMapEventData> tables = new HashMap<>();
    private GtidSet executed; // null if the position is a file and an offset

    private Follow(String database, String position) {
        this.database = database;
        String[] address = System.getenv("DB_ADDR").split(":");
        client = new BinaryLogClient(address[0], Integer.parseInt(address[1]), System.getenv("DB_USER"), System.getenv("DB_PASSWORD"));
        client.setKeepAlive(false);
        client.setServerId(ProcessHandle.current().pid());
        client.registerLifecycleListener(this);
        client.registerEventListener(e -> print(e, ((EventHeaderV4) e.getHeader()).getNextPosition()));
        String[] at = position.split("@");
        if (at.length == 2) {
            client.setBinlogFilename(at[0]);
            client.setBinlogPosition(Long.parseLong(at[1]));
        } else {
            client.setGtidSet(position);
            executed = new GtidSet(position);
        }
    }

    public static void main(String[] args) throws Exception {
        new Follow(args[0], args[1]).client.connect();
    }

    // The parameter end is the position after the event, or after the payload that contains it.
    private void print(Event event, long end) {
        EventData data = event.getData();
        if (data instanceof TransactionPayloadEventData payload) {
            payload.getUncompressedEvents().forEach(e -> print(e, end));
        } else if (data instanceof GtidEventData gtid && executed != null) {
            executed.addGtid(gtid.getMySqlGtid());
        } else if (data instanceof TableMapEventData table) {
            tables.put(table.getTableId(), table);
        } else if (data instanceof WriteRowsEventData write) {
            write.getRows().forEach(row -> printRow("+", write.getTableId(), row));
        } else if (data instanceof DeleteRowsEventData delete) {
            delete.getRows().forEach(row -> printRow("-", delete.getTableId(), row));
        } else if (data instanceof UpdateRowsEventData update) {
            update.getRows().forEach(row -> {
                printRow("-", update.getTableId(), row.getKey());
                printRow("+", update.getTableId(), row.getValue());
            });
        } else if (data instanceof XidEventData) {
            System.out.println("= " + (executed != null ? executed : client.getBinlogFilename() + "@" + end));
        }
    }

    private void printRow(String sign, long id, Serializable[] row) {
        TableMapEventData table = tables.get(id);
        if (!table.getDatabase().equals(database)) {
            return;
        }
        StringBuilder line = new StringBuilder(sign + " " + table.getTable());
        for (Serializable value : row) {
            line.append(' ').append(value instanceof byte[] text ? new String(text, StandardCharsets.UTF_8) : value);
        }
        System.out.println(line);
    }

    @Override
    public void onCommunicationFailure(BinaryLogClient c, Exception e) {
        System.err.println(e instanceof ServerException refused ? "ERROR " + refused.getErrorCode() + ": " + e : e);
        System.exit(1);
    }

    @Override
    public void onEventDeserializationFailure(BinaryLogClient c, Exception e) {
        System.err.println("cannot decode an event: " + e);
        System.exit(1);
    }
}

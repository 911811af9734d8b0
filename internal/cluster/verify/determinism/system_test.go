package determinism

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/replication/relay/tail"
)

// queryOn returns a query event of the given connection.
func queryOn(connection byte, text string) []byte {
	event := binlog.Event(queryevent.Append(nil, text, 0, time.Unix(1, 0), 0))
	event[binlog.HeaderSize] = connection
	event.UpdateChecksum()
	return event
}

func mapOf(schema, name string) []byte {
	body := make([]byte, 8)
	for _, s := range []string{schema, name} {
		body = append(append(append(body, byte(len(s))), s...), 0)
	}
	return binlog.AppendEvent(nil, binlog.Header{Type: binlog.TableMap}, append(body, 1, 3, 0, 0), 0)
}

// compressed returns the transaction payload event that contains the events.
func compressed(t *testing.T, events []byte) []byte {
	t.Helper()
	var inner []byte
	for event := range binlog.LeadingEvents(events) {
		inner = append(inner, event[:len(event)-binlog.ChecksumSize]...)
		inner[len(inner)-len(event)+binlog.ChecksumSize+9] -= binlog.ChecksumSize // the event's size, which is below 256
	}
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest))
	if err != nil {
		t.Fatal(err)
	}
	header := []byte{2, 1, 0, 0} // the compression type is zstd
	return binlog.AppendEvent(nil, binlog.Header{Type: binlog.TransactionPayload}, encoder.EncodeAll(inner, header), 0)
}

func TestClientChangesToTheSystemSchemaAreRefusedAtCommit(t *testing.T) {
	unchanged := func(context.Context, []byte, []byte, bool) (tail.Amendment, error) { return tail.Amendment{}, nil }
	const (
		client  = 7
		zones   = 8
		scratch = 9
	)
	rows := func(connection byte, begin, schema, name string) []byte {
		return slices.Concat(queryOn(connection, begin), mapOf("d", "t"), mapOf(schema, name), queryOn(connection, "COMMIT"))
	}
	for name, c := range map[string]struct {
		events  []byte
		refused uint32 // the connection that gets an error; 0 if the transaction is accepted
	}{
		"grant table":               {rows(client, "BEGIN", "mysql", "user"), client},
		"XA":                        {rows(client, "XA START X'61',X'',1", "mysql", "db"), client},
		"time zones by a client":    {rows(client, "BEGIN", "mysql", "time_zone"), client},
		"time zones by the node":    {rows(zones, "BEGIN", "mysql", "time_zone"), 0},
		"grant table by the node":   {rows(zones, "BEGIN", "mysql", "user"), zones},
		"scratch table by client":   {rows(client, "BEGIN", "mysql", "phxsql_scratch_1"), client},
		"scratch table by node":     {rows(scratch, "BEGIN", "mysql", "phxsql_scratch_1"), 0},
		"schema with similar name":  {rows(client, "BEGIN", "MySQL", "user"), 0},
		"DDL":                       {queryOn(client, "RENAME TABLE d.t TO mysql.t"), client},
		"DDL with rows":             {slices.Concat(queryOn(client, "BEGIN"), queryOn(client, "CREATE TABLE mysql.t (a INT)")), client},
		"loadable function":         {queryOn(client, "CREATE FUNCTION f RETURNS INT SONAME 'f.so'"), client},
		"GRANT":                     {queryOn(client, "GRANT INSERT ON mysql.* TO a"), 0},
		"withheld privilege":        {queryOn(client, "GRANT SELECT, SYSTEM_USER ON *.* TO 'a'@'%'"), client},
		"withheld static privilege": {queryOn(client, "GRANT ALL PRIVILEGES ON *.* TO 'a'@'%'"), client},
		"available privileges":      {queryOn(client, "GRANT CREATE TEMPORARY TABLES, ROLE_ADMIN ON *.* TO 'a'@'%' WITH GRANT OPTION"), 0},
		"maintenance":               {queryOn(client, "ANALYZE TABLE mysql.user"), 0},
	} {
		reason := "clients cannot"
		if name == "time zones by a client" {
			reason = "updates the time zone tables itself"
		}
		for _, events := range [][]byte{c.events, compressed(t, c.events)} {
			for _, size := range []int{1, 50, len(events) - 1, len(events)} {
				var refused uint32
				m := New(Options{
					Server: &sqladmin.Inspector{Client: &sqladmin.Client{}}, FillsZones: func(id uint32) bool { return id == zones },
					Refuse: func(id uint32, _ *wire.Error) { refused = id },
				})
				m.scratches["phxsql_scratch_1"] = target{writers: []uint32{scratch}}
				a := &Amender{m: m}
				amendment, err := a.checkAndAmend(t.Context(), events[:min(size, len(events))], size >= len(events), unchanged)
				for at := size; at < len(events) && err == nil; at += size {
					err = amendment.Observe(events[at:min(at+size, len(events))], at+size >= len(events))
				}
				if refused != c.refused || (err != nil) != (c.refused != 0) || (err != nil && !strings.Contains(err.Error(), reason)) {
					t.Errorf("%s, %d bytes in parts of %d: connection %d is refused: %v", name, len(events), size, refused, err)
				}
			}
		}
	}
}

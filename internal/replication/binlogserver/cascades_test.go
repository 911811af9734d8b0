package binlogserver

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// fixedRules describes a schema that no longer changes.
type fixedRules struct {
	tables                    []string
	unlogged, accepted, exist bool
	dropped                   bool // the record says that the whole log precedes the drop of an action
	failures                  int  // the number of reads that fail
	executed                  *gtid.Set
}

func (f *fixedRules) Read(context.Context) (Cascades, error) {
	if f.failures--; f.failures >= 0 {
		return Cascades{}, errors.New("mysqld is down")
	}
	return Cascades{Tables: f.tables, Unlogged: f.unlogged, Before: f.executed, After: f.executed}, nil
}

func (f *fixedRules) Accepted(Reader) bool { return f.accepted }

func (f *fixedRules) Recorded() (bool, *gtid.Set) {
	if f.dropped {
		return f.exist, f.executed
	}
	return f.exist, &gtid.Set{}
}

func eventOf(kind binlog.Type, body []byte) []byte {
	return binlog.AppendEvent(nil, binlog.Header{Type: kind, ServerID: 1}, body, 0)
}

func statementOf(sql string) []byte { return eventOf(binlog.Query, append(make([]byte, 14), sql...)) }

// changeOf returns a transaction that inserts 5000 bytes, and then changes shop.orders with the given flags.
func changeOf(kind binlog.Type, mapFlags, rowsFlags byte) []byte {
	head := func(flags byte) []byte { return []byte{1, 0, 0, 0, 0, 0, flags, 0} }
	return slices.Concat(statementOf("BEGIN"), eventOf(binlog.RowsQuery, make([]byte, 5000)),
		eventOf(binlog.TableMap, append(head(mapFlags), "\x04shop\x00\x06orders\x00\x01\x03\x00\x00"...)),
		eventOf(kind, append(head(rowsFlags|1), 2, 0, 1, 1, 0, 1, 0, 0, 0)), eventOf(binlog.XID, make([]byte, 8)))
}

// A tool is refused before the first transaction that may lack rows, and gets no part of it. All other streams are whole.
func TestStreamThatWouldLackRowsIsRefused(t *testing.T) {
	const referenced = 0x02              // a flag of table maps
	const unchecked, logged = 0x02, 0x10 // flags of row events
	var (
		items    = []string{"shop.items"}
		deletion = changeOf(binlog.DeleteRows, referenced, 0)
		cascade  = statementOf("ALTER TABLE items ADD FOREIGN KEY (o) REFERENCES orders (id) ON /* why */ UPDATE SET NULL")
		restrict = statementOf("ALTER TABLE items ADD c TEXT COMMENT 'ON DELETE CASCADE', ADD FOREIGN KEY (o) REFERENCES orders (id) ON DELETE RESTRICT")
		harmless = [][]byte{changeOf(binlog.WriteRows, referenced, 0), changeOf(binlog.DeleteRows, 0, 0),
			changeOf(binlog.DeleteRows, referenced, unchecked), changeOf(binlog.DeleteRows, referenced, logged)}
	)
	for _, c := range []struct {
		name, program string
		serverID      uint32
		rules         fixedRules
		log           [][]byte
		sent          int    // the number of transactions
		refusal       string // a part of the error
	}{
		{name: "native keys", rules: fixedRules{tables: items, unlogged: true}, log: harmless, refusal: "shop.items"},
		{name: "no server at the start", rules: fixedRules{tables: items, unlogged: true, failures: 2}, log: harmless, refusal: "shop.items"},
		{name: "accepted", rules: fixedRules{tables: items, unlogged: true, accepted: true}, log: [][]byte{cascade, deletion}, sent: 2},
		{name: "replica", program: "mysqld", rules: fixedRules{tables: items, unlogged: true}, log: [][]byte{deletion}, sent: 1},
		{name: "mysqlbinlog", program: "mysqlbinlog", rules: fixedRules{tables: items, unlogged: true}, log: [][]byte{deletion}, sent: 1},
		{name: "standby", serverID: binlog.ClusterReplicaID, rules: fixedRules{tables: items, unlogged: true}, log: [][]byte{deletion}, sent: 1},
		{name: "keys without actions", log: [][]byte{restrict, deletion}, sent: 2},
		{name: "logged actions", rules: fixedRules{tables: items, exist: true}, log: append(harmless, cascade), sent: 5},
		{name: "written in the other mode", rules: fixedRules{tables: items}, log: append(harmless, deletion), sent: 4, refusal: "shop.items"},
		{name: "added and dropped", log: [][]byte{deletion, cascade, deletion}, sent: 2, refusal: "shop.orders"},
		{name: "dropped", rules: fixedRules{dropped: true}, log: append(harmless, deletion), sent: 4, refusal: "shop.orders"},
		{name: "just dropped", rules: fixedRules{exist: true}, log: [][]byte{changeOf(binlog.UpdateRows, referenced, 0)}, refusal: "shop.orders"},
	} {
		for _, chunk := range []int{0, 1000} {
			l := newLog()
			l.master()
			for _, events := range c.log {
				txn, head := l.transaction()
				txn.Size += uint64(len(events))
				l.put(txn, append(head, events...), chunk)
			}
			s, rules := newTestServer(t, l), c.rules
			rules.executed = s.o.Journal.Executed()
			s.o.Cascades, s.o.CatchUpTimeout = &rules, time.Minute
			x := &session{grants: reads, checksum: "CRC32", program: c.program}
			command := dumpGTIDCommand(&gtid.Set{}, flagNonBlock)
			binary.LittleEndian.PutUint32(command[3:], cmp.Or(c.serverID, 7))
			if err := s.Answer(t.Context(), x, command[0], command[1:], nil); err != nil {
				t.Fatal(c.name, err)
			}
			all, sent := packets(t, x.Bytes()), 0
			for _, p := range all[:len(all)-1] {
				if binlog.Event(p[1:]).Type().IsGTID() {
					sent++
				}
			}
			got, refused := wire.ParseError(all[len(all)-1])
			if sent != c.sent || refused != (c.refusal != "") {
				t.Fatalf("%s, chunks of %d: %d transactions and %v, want %d and %q", c.name, chunk, sent, got, c.sent, c.refusal)
			}
			const remedy = "'phxsql reader allow cdc --accept missing_cascades'"
			if refused && (got.Code != wire.CodeCannotSendBinlog || !strings.Contains(got.Message, c.refusal) || !strings.Contains(got.Message, remedy)) {
				t.Errorf("%s: got %v, want error 1236 with %s and the command", c.name, got, c.refusal)
			}
		}
	}
}

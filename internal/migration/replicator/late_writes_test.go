package replicator

import (
	"bufio"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/migration/filter"
	"github.com/phxsql/phxsql/internal/mysql/binlog"
)

func TestLateWritesAreToldFromHarmlessTransactions(t *testing.T) {
	// Each transaction is a statement, or "rows in" and a schema.
	for transactions, want := range map[string]bool{
		"rows in shop":                           true,
		"rows in excluded":                       false,
		"rows in mysql":                          false,
		"rows in excluded; rows in shop":         true,
		"CREATE TABLE shop.u (id INT)":           true,
		"CREATE TABLE mysql.health (id INT)":     false,
		"DROP TABLE excluded.t":                  false,
		"DROP TABLE excluded.t, shop.t":          true,
		"DELETE FROM shop.t":                     true,
		"DROP USER app":                          true,
		"FLUSH PRIVILEGES":                       true,
		"flush status, privileges":               true,
		"FLUSH STATUS":                           false,
		"/* hourly */ flush tables":              false,
		"FLUSH STATUS; rows in shop":             true,
		"FLUSH STATUS; GRANT ALL ON *.* TO app":  true,
		"FLUSH USER_RESOURCES; rows in excluded": false,
	} {
		log := newFakeBinlog(true)
		for text := range strings.SplitSeq(transactions, "; ") {
			log.gtid(binlog.AnonymousGTID, 0)
			if schema, ok := strings.CutPrefix(text, "rows in "); ok {
				log.rows(schema, 1)
			} else {
				log.query(text)
			}
		}
		r := &stream{file: "old.000001", pos: 4}
		r.events = eventReader{filter: filter.Filter{Exclude: []string{"excluded"}}, txn: &transaction{body: spool{dir: t.TempDir()}}}
		r.events.p.br = bufio.NewReader(&log.out)
		if got, err := r.findLateWrite(binlogPos{file: r.file, position: uint64(log.pos)}); got != want || err != nil {
			t.Errorf("%s: %t, %v; want %t", transactions, got, err, want)
		}
	}
}

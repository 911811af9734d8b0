package autoincrement

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/proxy/programs"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// memoryLog holds the replicated settings.
type memoryLog struct {
	mu  sync.Mutex
	now *journal.Settings
}

func (l *memoryLog) settings() (*journal.Settings, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.now, nil
}

func (l *memoryLog) change(_ context.Context, compute func(*journal.Settings) (entry.Change, error)) (*journal.Settings, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c, err := compute(l.now)
	l.now = l.now.After(l.now.At+1, c)
	return l.now, err
}

func (l *memoryLog) saved() (all []counter) {
	now, _ := l.settings()
	for counters := range maps.Values(maps.Collect(savedKeys.All(now))) {
		all = append(all, counters...)
	}
	return all
}

func connect(t *testing.T, db *sql.DB, statements ...string) *sql.Conn {
	conn, err := db.Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	exec(t, conn, statements...)
	return conn
}

func exec(t *testing.T, conn *sql.Conn, statements ...string) {
	t.Helper()
	if err := table.Exec(t.Context(), conn, statements...); err != nil {
		t.Fatal(err)
	}
}

// One server plays both masters. The next master's tables are those that the committed rows give.
func TestRolledBackValuesAreNotGeneratedAgain(t *testing.T) {
	testenv.NotShort(t)
	db, err := mysqltest.Start(t, mysqltest.Options{}).Open("interpolateParams=true")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	const columns = " (id INT AUTO_INCREMENT PRIMARY KEY, n INT NOT NULL"
	schema := []string{"DROP DATABASE IF EXISTS shop", "CREATE DATABASE shop", "USE shop",
		"CREATE TABLE plain" + columns + ")", "CREATE TABLE `read`" + columns + ")", "CREATE TABLE viewed" + columns + ")",
		"CREATE TABLE checked" + columns + ", CHECK (n > 0))", "CREATE TABLE parted" + columns + ") PARTITION BY HASH (id) PARTITIONS 2",
		"CREATE TABLE dynamic" + columns + ")", "CREATE TABLE committed" + columns + ")", "INSERT INTO committed (n) VALUES (1)",
		"CREATE VIEW v AS SELECT n FROM viewed"}
	log := &memoryLog{now: new(journal.Settings)}
	index := programs.NewIndex()
	o := Options{Server: sqladmin.SessionsOf(db).Client, Programs: func() *programs.Index { return index },
		Settings: log.settings, Change: log.change, Logger: slog.New(slog.NewTextHandler(t.Output(), nil))}
	old, conn := New(o), connect(t, db, schema...)
	run := func(defaultSchema string, statements ...string) {
		for _, q := range statements {
			old.Note(rewrite.ScriptOf(q, sqltext.Mode{}), defaultSchema)
			exec(t, conn, q)
		}
	}
	run("shop", "BEGIN", "INSERT IGNORE plain (n) VALUES (1), (2)", "REPLACE INTO shop.`read` (n) VALUES (1), (2)", "INSERT INTO v VALUES (1), (2)",
		"INSERT INTO checked (n) VALUES (1), (2)", "PREPARE p FROM 'INSERT INTO dynamic (n) VALUES (1), (2)'", "EXECUTE p")
	run("", "INSERT INTO parted (n) VALUES (1), (2)", "ROLLBACK")
	for _, at := range old.marks.last {
		*at = at.Add(-time.Hour)
	}
	old.Review(t.Context())
	old.Save(t.Context())
	ahead := strings.Fields("plain read viewed checked parted dynamic")
	if saved := log.saved(); len(saved) != len(ahead) {
		t.Fatalf("saved %v, want the counters of %v", saved, ahead)
	}

	exec(t, conn, schema...)
	reader := connect(t, db, "BEGIN", "SELECT * FROM shop.`read`")
	position := func() string {
		rows, _ := table.Strings(t.Context(), conn, "SHOW BINARY LOG STATUS")
		return fmt.Sprint(rows)
	}
	before := position()
	next := New(o)
	next.Restore(t.Context())
	if after := position(); after != before {
		t.Errorf("the binary log has moved from %s to %s", before, after)
	}
	exec(t, reader, "COMMIT")
	for _, name := range ahead {
		exec(t, conn, "INSERT INTO `"+name+"` (n) VALUES (1)")
		if ids, err := table.Strings(t.Context(), conn, "SELECT id FROM `"+name+"`"); fmt.Sprint(ids) != "[[3]]" {
			t.Errorf("%s has the IDs %v (%v), want only 3", name, ids, err)
		}
	}
	if inherited := next.marks.list(); len(inherited) != len(ahead) {
		t.Errorf("the next switchover would examine %v", inherited)
	}
	testenv.Eventually(t, "the saved counters are removed", func() bool { return len(log.saved()) == 0 })
}

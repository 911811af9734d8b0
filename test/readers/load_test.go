package readers

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

const (
	database = "shop"
	password = "Reader-secret-1" // of the load's account

	// journalEntry ends each transaction of the load. The rows of the journal never change, so a reader that skips a
	// transaction lacks one in the end. They also tell which master has written them, and when.
	journalEntry = "INSERT INTO journal (server, written) VALUES (@@server_id, UNIX_TIMESTAMP(SYSDATE(3)) * 1000)"

	writePeriod = 250 * time.Millisecond // of each node's writer
)

// load changes rows through every node. It ignores errors, because the readers are compared with the tables.
type load struct {
	pools  []*sql.DB // one for each node
	seed   uint64
	paused sync.RWMutex // locked while a script runs, which a deadlock with the load could fail
}

// newLoad creates the tables and the account of the load.
func newLoad(t *testing.T, c *drill.Cluster, seed uint64) *load {
	fixture.NoError(t, c.Exec(t.Context(), "CREATE DATABASE "+database, "USE "+database,
		"CREATE TABLE journal (id BIGINT AUTO_INCREMENT PRIMARY KEY, server BIGINT, written BIGINT)",
		"CREATE TABLE stock (id INT PRIMARY KEY, version INT)",
		"CREATE TABLE items "+itemColumns(),
		// Without REPLICATION SLAVE, @@server_id is the master's own.
		"CREATE USER application IDENTIFIED BY '"+password+"'", "GRANT ALL ON "+database+".* TO application"))
	l := &load{seed: seed}
	for _, n := range c.Nodes {
		db, err := c.Open(n.RW, database, func(config *mysql.Config) {
			config.User, config.Passwd = "application", password
			config.Params = map[string]string{"time_zone": "'+00:00'"}
		})
		fixture.NoError(t, err)
		t.Cleanup(func() { db.Close() })
		l.pools = append(l.pools, db)
	}
	return l
}

// itemColumns defines a table with a column of each type.
func itemColumns() string {
	columns := []string{"id SERIAL PRIMARY KEY", "version INT"}
	for _, c := range columnTypes {
		columns = append(columns, c.name+"_0 "+c.definition)
	}
	return "(" + strings.Join(columns, ", ") + ")"
}

// write commits some transactions, which must succeed.
func (l *load) write(t *testing.T, r *rand.Rand) {
	for range 20 {
		fixture.NoError(t, commit(t.Context(), l.pools[0], transaction(r)))
	}
}

// start writes until stop is called.
func (l *load) start(t *testing.T) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var writers sync.WaitGroup
	for i, db := range l.pools {
		r := rand.New(rand.NewPCG(l.seed, uint64(i+1)))
		writers.Go(func() {
			for range retry.Every(ctx, writePeriod) {
				l.paused.RLock()
				_ = commit(t.Context(), db, transaction(r)) // not ctx, because an interrupted commit could complete after stop
				l.paused.RUnlock()
			}
		})
	}
	stop = func() {
		cancel()
		writers.Wait()
	}
	t.Cleanup(stop)
	return stop
}

func commit(ctx context.Context, db *sql.DB, statements []string) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	for _, statement := range statements {
		if _, err := tx.ExecContext(ctx, statement); err != nil {
			return fmt.Errorf("%s: %w", statement, err)
		}
	}
	return tx.Commit()
}

func transaction(r *rand.Rand) (statements []string) {
	for range 1 + r.IntN(3) {
		statements = append(statements, rowChange(r))
	}
	return append(statements, journalEntry)
}

// rowChange returns a statement that changes up to three rows. A row never gets an earlier version again.
func rowChange(r *rand.Rand) string {
	some := fmt.Sprintf("WHERE id %% 5 = %d ORDER BY id DESC LIMIT %d", r.IntN(5), 1+r.IntN(3))
	switch r.IntN(8) {
	case 0, 1:
		return insertItem(r, "items")
	case 2, 3:
		return fmt.Sprintf("UPDATE items SET version = version + 1, %s %s", assignment(r, columnTypes[r.IntN(len(columnTypes))]), some)
	case 4:
		return fmt.Sprintf("DELETE FROM items WHERE id %% 5 = %d ORDER BY id LIMIT 1", r.IntN(5))
	case 5:
		return "SAVEPOINT part"
	}
	return fmt.Sprintf("INSERT INTO stock (id, version) VALUES (%d, 1) ON DUPLICATE KEY UPDATE version = version + 1", r.IntN(20))
}

func insertItem(r *rand.Rand, into string) string {
	assignments := []string{"version = 1"}
	for _, c := range columnTypes {
		assignments = append(assignments, assignment(r, c))
	}
	return "INSERT INTO " + into + " SET " + strings.Join(assignments, ", ")
}

func assignment(r *rand.Rand, c columnType) string {
	if r.IntN(8) == 0 {
		return c.name + "_0 = NULL"
	}
	return c.name + "_0 = " + c.literal(r)
}

// mark commits a row of the journal, and returns its ID. A reader that has this row has all earlier transactions.
func (l *load) mark(t *testing.T, via *drill.Node) (id string) {
	ctx := fixture.Timeout(t, patience)
	fixture.NoError(t, drill.Eventually(ctx, func() error { // a fault may have ended the pool's sessions
		result, err := l.pools[via.ID-1].ExecContext(ctx, journalEntry)
		if err != nil {
			return err
		}
		n, err := result.LastInsertId()
		id = strconv.FormatInt(n, 10)
		return err
	}))
	return id
}

// tables reads all rows. Nothing may write meanwhile.
func (l *load) tables(t *testing.T) rows {
	columns, err := table.Strings(t.Context(), l.pools[0], "SELECT table_name, GROUP_CONCAT(column_name) FROM information_schema.columns"+
		" JOIN information_schema.tables USING (table_schema, table_name) WHERE table_schema = DATABASE() AND table_type = 'BASE TABLE' GROUP BY table_name")
	fixture.NoError(t, err)
	all := rows{}
	for _, c := range columns {
		for _, r := range l.read(t, c[0], strings.Split(c[1], ",")) {
			all.set(rowKey{c[0], r["id"]}, r.String())
		}
	}
	return all
}

func (l *load) read(t *testing.T, name string, columns []string) []row {
	var selections []string
	values := make([]sql.NullString, len(columns))
	var targets []any
	for i, column := range columns {
		selections = append(selections, fmt.Sprintf(cmp.Or(typeOf(column).selection, "%s"), column))
		targets = append(targets, &values[i])
	}
	result, err := l.pools[0].QueryContext(t.Context(), "SELECT "+strings.Join(selections, ", ")+" FROM "+name)
	fixture.NoError(t, err)
	defer result.Close()
	var all []row
	for result.Next() {
		fixture.NoError(t, result.Scan(targets...))
		r := row{}
		for i, value := range values {
			if value.Valid {
				r.set(columns[i], value.String)
			}
		}
		all = append(all, r)
	}
	fixture.NoError(t, result.Err())
	return all
}

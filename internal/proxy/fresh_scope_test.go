package proxy

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/freshness"
)

// freshNode is a node that counts the waits for fresh data. The user cdc reads the binary log.
type freshNode struct {
	server   *mysqltest.Server
	waits    atomic.Int32
	blocked  atomic.Bool // the node is waiting to apply DDL
	sessions []*sql.Conn
}

func startFreshNode(t *testing.T, reads Reads, users ...string) *freshNode {
	t.Helper()
	testenv.NotShort(t)
	server := mysqltest.Start(t, mysqltest.Options{Args: []string{"--performance-schema=ON", "--skip-log-bin"}}) // shows the isolation level
	server.Exec(t, "CREATE DATABASE t", "CREATE TABLE t.k (id INT PRIMARY KEY)", "INSERT INTO t.k VALUES (1)",
		"CREATE USER blank, cdc", "GRANT ALL ON *.* TO blank, cdc")
	f, opt := &freshNode{server: server}, testOptions(server.Socket)
	(&realServer{socket: server.Socket}).withTracking(t, &opt)
	opt.Fresh = func(ctx context.Context, _ time.Duration) error {
		f.waits.Add(1)
		if f.blocked.Load() {
			<-ctx.Done()
			return ctx.Err()
		}
		return nil
	}
	opt.HasPendingDDL = f.blocked.Load
	opt.IsLogReader = func(user string, _ func()) bool { return user == "cdc" }
	n := startNode(t, opt)
	n.SetLocal(true, "")
	n.SetReads(reads)
	for _, user := range users {
		c, err := openDB(t, n.ro, user, func(c *mysql.Config) { c.Passwd = "" }).Conn(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		f.sessions = append(f.sessions, c)
	}
	return f
}

// waitStep is a statement and the number of its waits. A statement with the comment "fails" must fail.
type waitStep struct {
	session int
	query   string
	waits   int32
}

func (f *freshNode) run(t *testing.T, steps []waitStep) {
	t.Helper()
	for i, c := range steps {
		if _, err := f.sessions[c.session].ExecContext(t.Context(), c.query); (err != nil) != strings.HasSuffix(c.query, "/* fails */") {
			t.Fatalf("step %d, %s: %v", i, c.query, err)
		}
		if got := f.waits.Swap(0); got != c.waits {
			t.Errorf("step %d: session %d has waited %d times for %s, want %d", i, c.session, got, c.query, c.waits)
		}
	}
}

const readK = "SELECT * FROM k"

func TestOnlyReadsOfReplicatedDataWaitByDefault(t *testing.T) {
	startFreshNode(t, Reads{Wait: true}, "blank").run(t, []waitStep{
		{0, readK, 1},
		{0, "TABLE k", 1},
		{0, "SHOW CREATE TABLE k", 1},
		{0, "SHOW TABLES", 1},
		{0, "SELECT table_name FROM information_schema.tables LIMIT 1", 1},
		{0, "SET @n = (SELECT COUNT(*) FROM k)", 1},
		{0, "SELECT created_just_now() /* fails */", 1},
		{0, "SELECT t.version() /* fails */", 1},
		{0, "SHOW STATUS WHERE 1 IN (SELECT id FROM k)", 1},
		{0, "SELECT 1 FROM information_schema.processlist, k", 1},
		{0, "SELECT 1 FROM information_schema.processlist JOIN k", 1},
		{0, "SELECT 1 FROM information_schema.processlist WHERE id IN (SELECT id FROM k)", 1},
		{0, "SELECT 1", 0},
		{0, "SELECT VERSION(), DATABASE(), CONCAT('a', 'b') FROM DUAL", 0},
		{0, "SET NAMES utf8mb4", 0},
		{0, "SHOW GLOBAL STATUS LIKE 'Uptime'", 0},
		{0, "SHOW FULL PROCESSLIST", 0},
		{0, "SELECT COUNT(*) FROM information_schema.processlist WHERE time > 1", 0},
		{0, "SELECT COUNT(*) FROM information_schema.processlist;", 0},
		{0, "SELECT GET_LOCK('a', 0) /* fails */", 0}, // other nodes would not see the lock
		{0, "SELECT GET_LOCK(id, 0) FROM k /* fails */", 0},
		{0, "SET @phxsql_reads = 'any'", 0},
		{0, "SELECT GET_LOCK('a', 0)", 0},
		{0, readK, 0},
	})
}

func TestTransactionWaitsUntilItHasSnapshot(t *testing.T) {
	startFreshNode(t, Reads{Wait: true}, "blank").run(t, []waitStep{
		{0, "BEGIN", 0}, {0, "SHOW TABLES", 1}, {0, "SELECT UUID()", 0}, {0, "SELECT sys.version_major()", 1},
		{0, "SELECT * FROM missing /* fails */", 1},
		{0, readK, 1}, {0, readK, 0}, {0, "SHOW CREATE TABLE k", 0}, {0, readK + " FOR SHARE", 1},
		{0, "BEGIN", 0}, {0, readK, 1}, {0, "COMMIT AND CHAIN", 0}, {0, readK, 1}, {0, "COMMIT", 0}, {0, readK, 1},

		{0, "SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ", 0},
		{0, "START TRANSACTION /*!40100 WITH CONSISTENT SNAPSHOT */", 1}, {0, "SAVEPOINT a", 0}, {0, readK, 0},
		{0, "ROLLBACK TO SAVEPOINT a", 0}, {0, readK, 0}, {0, "COMMIT", 0},

		{0, "SET TRANSACTION ISOLATION LEVEL READ COMMITTED", 0}, {0, "BEGIN", 0}, {0, readK, 1}, {0, readK, 1}, {0, "COMMIT", 0},
		{0, "SET autocommit = 0", 0}, {0, readK, 1}, {0, readK, 0}, {0, "ROLLBACK", 0},

		{0, "SET transaction_isolation = 'SERIALIZABLE'", 0}, {0, readK, 1}, {0, readK, 1}, {0, "COMMIT", 0},
		{0, readK, 1}, {0, readK, 1},
		{0, "SET transaction_isolation = 'REPEATABLE-READ'", 0}, {0, readK, 1}, {0, "COMMIT", 0}, // the open transaction keeps its level
		{0, readK, 1}, {0, readK, 0}, {0, "COMMIT", 0},
	})
}

// A query that the proxy takes as proof of a snapshot must have one on the server, which then hides
// a later write.
func TestQueryWithoutSnapshotDoesNotEndWaits(t *testing.T) {
	f := startFreshNode(t, Reads{Wait: true}, "blank")
	proofs := 0
	for i, query := range []string{
		readK, readK + " WHERE id IN (1, 2) ORDER BY id LIMIT 1", "SELECT a.id FROM t.k a LEFT JOIN k b ON a.id = b.id",
		readK + " LIMIT 0", readK + " WHERE 1 = 0", readK + " WHERE id IN (NULL)", readK + " WHERE id IS NULL",
		"SELECT COUNT(*) FROM k WHERE FALSE", "SELECT 1 FROM k WHERE FALSE HAVING COUNT(*) = 0",
		readK + " WHERE FALSE UNION SELECT 1", "SELECT 1 FROM k RIGHT JOIN information_schema.engines ON FALSE",
		"WITH a AS (SELECT 1) SELECT * FROM a", "SELECT * FROM JSON_TABLE('[1]', '$[*]' COLUMNS (a INT PATH '$')) j",
		"SELECT (SELECT id FROM k LIMIT 0)", "SELECT 1 WHERE NOT EXISTS (SELECT 1 FROM k WHERE FALSE)",
	} {
		f.run(t, []waitStep{{0, "BEGIN", 0}, {0, query, 1}})
		f.server.Exec(t, fmt.Sprintf("INSERT INTO t.k VALUES (%d)", 100+i))
		var sees bool
		if err := f.sessions[0].QueryRowContext(t.Context(), fmt.Sprintf("SELECT COUNT(*) FROM k WHERE id = %d", 100+i)).Scan(&sees); err != nil {
			t.Fatal(err)
		}
		if waited := f.waits.Swap(0) > 0; !waited && sees {
			t.Errorf("after %s, the transaction has taken its snapshot without waiting", query)
		} else if !waited {
			proofs++
		}
	}
	if proofs != 3 {
		t.Errorf("%d queries have ended the waits, want 3", proofs)
	}
}

// The follower's DDL may wait for the transaction.
func TestTransactionThatMayHaveSnapshotDoesNotWaitForDDL(t *testing.T) {
	f := startFreshNode(t, Reads{Wait: true}, "blank")
	f.run(t, []waitStep{{0, "BEGIN", 0}, {0, "SELECT COUNT(*) FROM k", 1}})
	f.blocked.Store(true)
	f.run(t, []waitStep{{0, readK, 1}, {0, readK, 0}})
}

func TestOnlyDumpIsExemptWhileItLocksTables(t *testing.T) {
	const (
		dump, worker = 0, 1
		snapshot     = "START TRANSACTION WITH CONSISTENT SNAPSHOT"
	)
	startFreshNode(t, Reads{Wait: true}, "blank", "blank").run(t, []waitStep{
		{dump, "LOCK TABLES missing READ /* fails */", 1}, {dump, readK, 1},
		{dump, "LOCK TABLES k READ", 1}, {dump, readK, 0}, {worker, readK, 1}, {worker, snapshot, 1}, {worker, "COMMIT", 0},
		{dump, "FLUSH TABLE WITH READ LOCK /* fails */", 0}, {dump, "UNLOCK TABLES", 0}, {dump, readK, 1},
		{dump, "LOCK TABLES k READ", 1}, {dump, "LOCK TABLES k READ", 1}, {dump, readK, 0}, // the second lock replaces the first
		{dump, "LOCK TABLES missing READ /* fails */", 1}, {dump, readK, 1},
		{dump, "LOCK TABLES k READ", 1}, {dump, snapshot, 1}, {dump, "COMMIT", 0},
		{dump, "LOCK TABLES k READ; DO GET_LOCK('a', 0) /* fails */", 0}, {dump, readK, 1}, // the proxy refuses the command
		{dump, "LOCK TABLES k READ", 1}, {dump, "BEGIN", 0}, {dump, readK, 1}, {dump, "COMMIT", 0}, // BEGIN releases table locks
		{dump, "FLUSH TABLES WITH READ LOCK", 1}, {dump, snapshot, 0}, {worker, readK, 1}, {worker, snapshot, 0}, {worker, readK, 0},
		{dump, "UNLOCK TABLES", 0}, {dump, readK, 0}, {worker, readK, 0}, {dump, "COMMIT", 0}, {worker, "COMMIT", 0},
		{worker, snapshot, 1},
	})
}

func TestLogReadersGetFreshDataIfOthersDoNot(t *testing.T) {
	const (
		reader = iota
		second
		other
	)
	startFreshNode(t, Reads{}, "cdc", "cdc", "blank").run(t, []waitStep{
		{other, readK, 0},
		{reader, readK, 1},
		{reader, "SHOW GLOBAL VARIABLES LIKE 'binlog_checksum'", 0},
		{reader, "SET @source_binlog_checksum = 'CRC32'", 0},
		{reader, "LOCK TABLES k READ", 1}, {reader, readK, 0}, {second, readK, 0}, {reader, "UNLOCK TABLES", 0}, {second, readK, 1},
		{reader, "LOCK TABLES missing READ /* fails */", 1}, {second, readK, 1},
		{reader, "FLUSH TABLES WITH READ LOCK", 1}, {reader, "BEGIN", 0}, {second, readK, 0}, // BEGIN keeps the global lock
		{reader, "UNLOCK TABLES", 0}, {reader, "COMMIT", 0},
		{reader, "FLUSH TABLES k WITH READ LOCK", 1}, {reader, "BEGIN", 0}, {second, readK, 1}, {reader, "COMMIT", 0},
		{reader, "SET @phxsql_reads = 'any'", 0}, {reader, readK, 0},
	})
}

// laggingAccounts is a follower that has applied the log through position 5, and cannot catch up.
type laggingAccounts struct{ last atomic.Uint64 }

func (*laggingAccounts) Await(context.Context) (uint64, error) { return 5, errors.New("no master") }
func (a *laggingAccounts) Last() uint64                        { return a.last.Load() }

func TestLoginWithOutdatedAccountsGetsNoFreshRead(t *testing.T) {
	accounts := new(laggingAccounts)
	n, _ := masterNode(t, func(opt *Options) {
		opt.Fresh = func(context.Context, time.Duration) error { return nil }
		opt.AccountChanges = accounts
	})
	n.SetReads(Reads{Wait: true})
	for _, last := range []uint64{5, 6} {
		accounts.last.Store(last)
		conn, err := openDB(t, n.ro, "blank", nil).Conn(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if _, err := conn.ExecContext(t.Context(), readK); (last == 5 && err != nil) || (last == 6 && !wire.HasCode(err, wire.CodeShutdown)) {
			t.Errorf("with a change of accounts at position %d: %v", last, err)
		}
	}
}

func TestFreshReadIsAnsweredOnlyAfterMasterHasCommitted(t *testing.T) {
	var chosen, committed atomic.Uint64
	n, _ := masterNode(t, func(opt *Options) {
		opt.Writable = func() bool { return false }
		opt.Fresh = func(context.Context, time.Duration) error { return nil }
		opt.Confirmer = &freshness.Confirmer{Chosen: chosen.Load, Ask: func(_ context.Context, through uint64) (freshness.Confirmation, error) {
			if committed.Add(1) < through { // the master needs several requests
				return freshness.Confirmation{}, errors.New("no leader")
			}
			return freshness.Confirmation{Through: through}, nil
		}}
	})
	n.SetReads(Reads{Wait: true})
	conn, err := openDB(t, n.ro, "blank", nil).Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	chosen.Store(3)
	if _, err := conn.ExecContext(t.Context(), readK); err != nil || committed.Load() != 3 {
		t.Errorf("the read has ended with %v when the master was at position %d", err, committed.Load())
	}
	chosen.Store(1000)
	n.SetLimits(100, 200*time.Millisecond)
	if _, err := conn.ExecContext(t.Context(), readK); err == nil {
		t.Error("an unconfirmed read was answered")
	}
}

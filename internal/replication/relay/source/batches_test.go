package source

import (
	"bytes"
	"context"
	"database/sql"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/memlog"
	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/mysqltest/managed"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/applier"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/paxos"
)

var (
	batchFaults     = flag.Int("batch-faults", 7, "number of faults in TestBatchedApply")
	batchNativeKeys = flag.Bool("batch-native-keys", false, "give the master of TestBatchedApply native foreign keys, which the follower always has")
)

// batchRig is a test rig (a master and its log) with an additional follower. The follower is
// configured as it would be on a real node.
type batchRig struct {
	*rig
	follower *mysqld.Server
	dir      string
	source   *Source
	from     applier.Source
	enabled  atomic.Bool
	cached   atomic.Bool // if not set, the applier sometimes counts as reading from disk
	rng      *rand.Rand
	// readersPaused stands for the proxy: no reader connects before this time, in nanoseconds since 1970.
	readersPaused atomic.Int64

	marked  []gtid.GTID // the transactions that insert into b.marks, in the order of the log
	scanned paxos.Instance
	rounds  int
	gaps    int // number of faults injected while gtid_executed had gaps
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TestBatchedApply checks after each fault that the follower's rows match its gtid_executed, and
// that this set is a prefix of the log. Each transaction inserts a marker row, so the number of
// these rows shows how many transactions the follower has applied. At the end, the follower's
// tables must equal the master's.
func TestBatchedApply(t *testing.T) {
	testenv.OnlyFull(t)
	var enabled []string
	if *batchNativeKeys {
		enabled = append(enabled, "loose_innodb_native_foreign_keys")
	}
	b := newBatchRig(t, enabled...)
	faults := []func(){b.kill, b.stop, b.reconnect, b.readUnderLock, b.kill, b.restartReplication, b.shutDown}
	for i := range *batchFaults {
		b.interrupt(faults[i%len(faults)])
		if i%50 == 49 {
			b.compare()
			t.Logf("%d faults, %d with gaps; %+v", i+1, b.gaps, b.source.Stats())
		}
	}
	b.compare()
	stats := b.source.Stats()
	t.Logf("%d faults, %d with gaps; %+v", *batchFaults, b.gaps, stats)
	if stats.Batched < stats.Transactions/10 {
		t.Error("too few transactions were batched")
	}
	b.checkClone()
	b.compare()
	b.checkLongTransactions()
	b.checkBlockedApplier()
	b.checkFullText()
	b.checkStatementState()
	b.checkTableKinds()
	b.checkBounds()
	b.checkRenewalUnderLocks()
	b.checkSetting()
	b.checkApplications()
	b.checkFailure()
}

// newBatchRig starts the servers, with the given boolean options turned on.
func newBatchRig(t *testing.T, enabled ...string) *batchRig {
	// Set a short lock wait timeout. MySQL does not detect a deadlock between a row lock and FLUSH
	// TABLES, so only the timeout ends it.
	args, options := []string{"--innodb-flush-log-at-trx-commit=2", "--sync-binlog=0", "--innodb-lock-wait-timeout=5"}, map[string]string{}
	for _, name := range enabled {
		args, options[name] = append(args, "--"+name+"=ON"), "ON"
	}
	master := newRig(t, args...)
	b := &batchRig{rig: master, dir: mysqltest.Dir(t), rng: rand.New(rand.NewPCG(testenv.Seed(t, 1), 0))}
	b.follower = managed.Start(t, mysqld.Config{Dir: b.dir, ServerID: 102, Options: options,
		Logger: slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))})
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	b.from = applier.Source{Host: "127.0.0.1", Port: ln.Addr().(*net.TCPAddr).Port, User: "repl", Password: "relay-secret"}
	b.enabled.Store(true)
	sourceOptions := Options{
		User: b.from.User, Password: b.from.Password, ServerID: 4242, ServerUUID: gtid.UUID{0xc1}, ServerVersion: mysqltest.Engine(t).Version.Release,
		CaughtUp: func() (paxos.Instance, bool) { return b.log.Chosen(), true }, Logger: quiet(),
		OnRefuse:     func(err error) { t.Errorf("the follower was refused: %v", err) },
		BatchedApply: b.enabled.Load,
	}.For(b.follower.Applier())
	sourceOptions.Workers = func() (int, bool) { return 4, !b.cached.Load() && b.source.Stats().Dumps%7 == 0 }
	b.source = New(b.log, b.journal, sourceOptions)
	b.source.renewAfter = 40
	ctx, cancel := context.WithCancel(b.ctx)
	done := make(chan struct{})
	go func() { _ = b.source.Serve(ctx, ln); close(done) }()
	t.Cleanup(func() { cancel(); <-done })

	b.master.exec("CREATE DATABASE b")
	b.master.exec("USE b")
	b.master.exec("CREATE USER reader@localhost")
	b.master.exec("GRANT SELECT, LOCK TABLES, CREATE TEMPORARY TABLES ON *.* TO reader@localhost")
	for _, table := range batchTables {
		b.master.exec("CREATE TABLE " + table.name + " " + table.definition)
	}
	b.master.exec("CREATE TABLE " + taggedTable)
	b.master.exec("CREATE TABLE numbers (id INT PRIMARY KEY AUTO_INCREMENT)")
	b.master.exec("INSERT INTO numbers VALUES ()" + strings.Repeat(", ()", 99))
	b.master.exec("CREATE TRIGGER removed AFTER DELETE ON plain FOR EACH ROW INSERT INTO history (old) VALUES (OLD.k)")
	b.restartReplication()
	b.catchUp()
	return b
}

func (b *batchRig) write(transactions int) {
	const sessions = 4
	seed := b.rng.Uint64()
	b.rounds++
	b.writers(sessions, func(db *sql.DB, k int) error {
		db.SetMaxIdleConns(0)
		conn, err := db.Conn(b.ctx)
		if err != nil {
			return err
		}
		defer conn.Close()
		w := batchWriter{conn: conn, rng: rand.New(rand.NewPCG(seed, uint64(k))), id: k, uniform: b.rounds%5 < 3}
		for err = w.exec(b.ctx, "USE b"); err == nil && w.steps < transactions/sessions; w.steps++ {
			err = w.step(b.ctx)
		}
		return err
	})
	b.drain()
}

// interrupt gives the follower a backlog, and injects a fault while the follower applies the
// backlog.
func (b *batchRig) interrupt(fault func()) {
	const backlog = 400
	release := b.restartReplication
	if b.rng.IntN(4) == 0 { // in one of four cases, the backlog is already in the follower's relay log
		release = b.lock("LOCK TABLES b.marks READ")
	} else {
		must(b.t, b.follower.Replica.Stop(b.ctx, false))
	}
	b.write(backlog)
	target := b.journal.Executed().Count() - uint64(b.rng.IntN(backlog*3/4))
	release()
	// Poll without sleeping, so that the fault occurs while the applier is still busy. Do not call
	// Hurry, which would make the follower catch up sooner.
	ctx, cancel := context.WithTimeout(b.ctx, deadline)
	defer cancel()
	for {
		text, err := b.follower.GTIDExecuted(ctx)
		if err != nil {
			status, _ := b.follower.Replica.Status(b.ctx)
			b.t.Fatalf("%v; replication: %v", err, status.Err())
		}
		if memlog.Set(b.t, text).Count() >= target {
			break
		}
	}
	if memlog.Set(b.t, b.one("SELECT @@GLOBAL.gtid_executed")).Intervals() > 1 {
		b.gaps++
	}
	fault()
}

func (b *batchRig) lock(statement string) (release func()) {
	conn, end, err := b.follower.Session(b.ctx)
	must(b.t, err)
	_, err = conn.ExecContext(b.ctx, statement)
	must(b.t, err)
	return end
}

func (b *batchRig) kill() {
	must(b.t, b.follower.Kill())
	must(b.t, b.follower.Start(b.ctx))
	b.checkPrefix("after a crash")
	b.restartReplication()
}

func (b *batchRig) shutDown() {
	must(b.t, b.follower.Shutdown(b.ctx))
	must(b.t, b.follower.Start(b.ctx))
	b.checkPrefix("after a shutdown")
	b.restartReplication()
}

// checkClone clones the follower while it applies batches. The clone must have the GTIDs of its rows.
func (b *batchRig) checkClone() {
	cfg := mysqld.Config{Install: b.follower.Install(), Dir: mysqltest.Dir(b.t), ServerID: 103, Logger: quiet()}
	must(b.t, b.follower.Replica.Stop(b.ctx, false))
	b.rounds = 0 // the sessions get equal settings, and thus large batches
	b.write(2000)
	before := b.one("SELECT COUNT(*) FROM b.marks")
	var replicate sync.Once
	var started error
	must(b.t, b.follower.Clones.CopyTo(cfg, func(dir string) error {
		return b.follower.Clones.CloneLocal(b.ctx, dir, mysqld.Throttle{Wait: func(int) {
			replicate.Do(func() { started = b.follower.Replica.Start(b.ctx, b.from) })
		}})
	}))
	must(b.t, started)
	clone, err := mysqld.Open(cfg)
	must(b.t, err)
	follower := b.follower
	defer func() {
		b.follower = follower
		must(b.t, clone.Close())
	}()
	must(b.t, clone.Start(b.ctx))
	b.follower = clone
	b.checkPrefix("in a clone")
	b.t.Logf("the backlog has the transactions %s to %d, and the clone ends at %s", before, len(b.marked), b.one("SELECT COUNT(*) FROM b.marks"))
}

func (b *batchRig) stop() {
	must(b.t, b.follower.Replica.Stop(b.ctx, false))
	b.checkPrefix("after a stop")
	b.restartReplication()
}

func (b *batchRig) reconnect() { must(b.t, b.follower.Replica.SetCredentials(b.ctx, b.from)) }

// readUnderLock reads from the follower under FLUSH TABLES WITH READ LOCK, as mysqldump does.
func (b *batchRig) readUnderLock() {
	defer b.lock("FLUSH TABLES WITH READ LOCK")()
	must(b.t, b.follower.Batches.Settle(b.ctx))
	b.checkPrefix("under the global read lock")
}

func (b *batchRig) restartReplication() {
	must(b.t, b.follower.Binlog.DisableSemiSync(b.ctx))
	must(b.t, b.follower.Replica.Start(b.ctx, b.from))
}

func (b *batchRig) one(query string) string {
	b.t.Helper()
	conn, end, err := b.follower.Session(b.ctx)
	must(b.t, err)
	defer end()
	var name, value sql.NullString
	into := []any{&value}
	if strings.HasPrefix(query, "CHECKSUM") {
		into = []any{&name, &value}
	}
	must(b.t, conn.QueryRowContext(b.ctx, query).Scan(into...))
	return value.String
}

// checkPrefix checks that the follower's gtid_executed is consistent with the follower's rows and
// with the order of the log.
func (b *batchRig) checkPrefix(when string) {
	b.t.Helper()
	for ; b.scanned < b.log.Chosen(); b.scanned++ {
		e, err := b.log.Read(b.scanned + 1)
		must(b.t, err)
		var v entry.Value
		must(b.t, v.Decode(e.Data))
		for _, t := range v.Txns {
			if bytes.Contains(v.Events[:t.Size], []byte("\x05marks\x00")) {
				b.marked = append(b.marked, t.GTID)
			}
			v.Events = v.Events[t.Size:]
		}
	}
	executed := memlog.Set(b.t, b.one("SELECT @@GLOBAL.gtid_executed"))
	rows, err := strconv.Atoi(b.one("SELECT COUNT(*) FROM b.marks"))
	must(b.t, err)
	for i, g := range b.marked {
		if executed.Contains(g) != (i < rows) {
			b.t.Fatalf("%s: the follower has the rows of %d transactions; number %d is %v, and its set is %v", when, rows, i+1, g, executed)
		}
	}
}

func (b *batchRig) catchUp() {
	b.t.Helper()
	b.drain()
	testenv.Eventually(b.t, "the follower has executed the log", func() bool {
		status, err := b.follower.Replica.Status(b.ctx)
		must(b.t, err)
		must(b.t, status.Err())
		return memlog.Set(b.t, b.one("SELECT @@GLOBAL.gtid_executed")).Equal(b.journal.Executed())
	})
}

func (b *batchRig) compare() {
	b.t.Helper()
	b.catchUp()
	b.checkPrefix("at the end of the log")
	for _, table := range batchTables {
		var name, want string
		must(b.t, b.master.DB.QueryRow("CHECKSUM TABLE b."+table.name).Scan(&name, &want))
		if got := b.one("CHECKSUM TABLE b." + table.name); got != want {
			b.t.Fatalf("table %s has the checksum %s, on the master %s", table.name, got, want)
		}
	}
	for _, query := range indexQueries {
		if got, want := b.one(query), b.master.one(query); got != want {
			b.t.Fatalf("%s: %s, on the master %s", query, got, want)
		}
	}
}

// checkFullText changes the same rows of a FULLTEXT table in consecutive transactions. These must
// not be merged into one batch, because of an InnoDB bug: if one transaction changes a row's text
// and then sets its primary key to a smaller value, the new text is not indexed.
func (b *batchRig) checkFullText() {
	must(b.t, b.follower.Replica.Stop(b.ctx, true))
	b.master.exec("CREATE TABLE b.moved (id INT PRIMARY KEY, v INT, s TEXT, FULLTEXT (s))")
	changes := []string{
		"INSERT IGNORE INTO b.moved VALUES (%[1]d, 0, 'word%[2]d')", "REPLACE INTO b.moved VALUES (%[1]d, 1, 'word%[2]d')",
		"UPDATE b.moved SET s = 'word%[2]d' WHERE id = %[1]d", "UPDATE b.moved SET v = %[2]d WHERE id = %[1]d", "DELETE FROM b.moved WHERE id = %[1]d",
	}
	for id := range 30 {
		for range 8 {
			b.master.exec(fmt.Sprintf(changes[b.rng.IntN(len(changes))], id, b.rng.Int32()))
		}
		if id%2 == 0 {
			b.master.exec(fmt.Sprintf("UPDATE b.moved SET id = id - 100 WHERE id = %d", id))
		}
	}
	b.drain()
	b.restartReplication()
	b.catchUp()
	const query = "SELECT GROUP_CONCAT(id ORDER BY id) FROM b.moved WHERE MATCH (s) AGAINST ('word*' IN BOOLEAN MODE)"
	if got, want := b.one(query), b.master.one(query); got != want {
		b.t.Errorf("the follower finds the rows %s, the master %s", got, want)
	}
}

// checkBounds verifies that neither the follower's Retrieved_Gtid_Set nor its error log grows with
// each batch that it applies.
func (b *batchRig) checkBounds() {
	status, err := b.follower.Replica.Status(b.ctx)
	must(b.t, err)
	if n := memlog.Set(b.t, status.Retrieved).Intervals(); n > 2*b.source.renewAfter {
		b.t.Errorf("Retrieved_Gtid_Set has %d intervals", n)
	}
	log, err := os.ReadFile(filepath.Join(b.dir, "error.log"))
	must(b.t, err)
	if messages, starts := bytes.Count(log, []byte("GTID_PURGED was changed")), bytes.Count(log, []byte("ready for connections")); messages > starts {
		b.t.Errorf("the error log has %d messages about gtid_purged after %d starts", messages, starts)
	}
}

// checkRenewalUnderLocks restarts the follower's replication, as the Source does periodically,
// while a client holds the locks that backup tools take. The restart may fail, but replication must
// keep running.
func (b *batchRig) checkRenewalUnderLocks() {
	for _, statement := range []string{"LOCK INSTANCE FOR BACKUP", "FLUSH TABLES WITH READ LOCK"} {
		release := b.lock(statement)
		b.t.Logf("%s: %v", statement, b.follower.Batches.ResetRetrievedSet(b.ctx, ""))
		release()
		b.write(8)
		b.catchUp()
	}
}

func (b *batchRig) checkSetting() {
	b.enabled.Store(false)
	defer b.enabled.Store(true)
	before := b.source.Stats().Batches
	must(b.t, b.follower.Replica.Stop(b.ctx, true))
	b.write(40)
	b.restartReplication()
	b.compare()
	if b.source.Stats().Batches != before {
		b.t.Error("batches were sent although they are turned off")
	}
}

// checkFailure provokes a conflict: it inserts a row on the follower, and later inserts the same
// row on the master. Replication must stop exactly at the conflicting transaction.
func (b *batchRig) checkFailure() {
	must(b.t, b.follower.Replica.Stop(b.ctx, true))
	var culprit gtid.GTID
	var before *gtid.Set
	for id := 1000; id < 1040; id++ {
		if id == 1020 {
			before = b.master.executed()
		}
		b.master.exec(fmt.Sprintf("INSERT INTO b.parent VALUES (%d, 0)", id))
		if id == 1020 {
			added := b.master.executed()
			added.Subtract(before)
			for culprit = range added.All() {
			}
		}
	}
	b.drain()
	conn, end, err := b.follower.Session(b.ctx)
	must(b.t, err)
	defer end()
	for _, q := range []string{"SET sql_log_bin = 0", "SET GLOBAL super_read_only = OFF",
		"INSERT INTO b.parent VALUES (1020, 1)", "SET GLOBAL super_read_only = ON"} {
		_, err := conn.ExecContext(b.ctx, q)
		must(b.t, err)
	}
	b.restartReplication()
	var status applier.ReplicaStatus
	testenv.Eventually(b.t, "replication stops", func() bool {
		status, err = b.follower.Replica.Status(b.ctx)
		must(b.t, err)
		return status.SQLErrno != 0
	})
	if got := memlog.Set(b.t, b.one("SELECT @@GLOBAL.gtid_executed")); !got.Equal(before) || !strings.Contains(status.SQLError, culprit.String()) {
		b.t.Errorf("the follower has executed %v, want %v; its error should name %v: %s", got, before, culprit, status.SQLError)
	}
}

package source

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/memlog"
	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/internal/replication/relay/tail"
	"github.com/phxsql/phxsql/paxos"
)

// rig is the test setup: a master, the Tail that reads its binary log, and the log of a single-node
// cluster.
type rig struct {
	t         *testing.T
	ctx       context.Context // lasts for the whole test
	log       *memlog.Log
	journal   *journal.Journal
	master    *server
	tail      *tail.Tail
	ended     chan error
	stop      context.CancelFunc
	expands   bool // see tail.Options.ExpandDeletions
	chunkSize int  // see tail.Options.ChunkSize
	killed    int  // ID of the last dump session that was killed
}

const testEpoch, testNode = 7, 3

// The servers are started once. The subtests run in order and share one log.
func TestRelayWithRealServers(t *testing.T) {
	testenv.OnlyFull(t)
	r := newRig(t)
	refused := make(chan error, 1)
	addr, source := r.serve(func(err error) {
		select {
		case refused <- err:
		default:
		}
	})
	follower := newServer(t, 102, "--replica-max-allowed-packet=1G")
	follower.replicate(addr)
	plain := newServer(t, 103)
	r.schema()
	for _, part := range []struct {
		name string
		run  func(t *testing.T)
	}{
		{"TailReconnects", func(t *testing.T) { tailReconnects(t, r) }},
		{"LargeTransactions", func(t *testing.T) { largeTransactions(t, r, follower) }},
		{"DroppedRoutines", func(t *testing.T) { droppedRoutines(t, r) }},
		{"ClientCharacterSets", func(t *testing.T) { clientCharacterSets(t, r, follower) }},
		{"RareCharacterSets", func(t *testing.T) { rareCharacterSets(t, r, follower) }},
		{"CreateTableAsSelect", func(t *testing.T) { createTableAsSelect(t, r, follower) }},
		{"XAWithoutRows", func(t *testing.T) { xaWithoutRows(t, r, follower) }},
		{"DisabledEvents", func(t *testing.T) { disabledEvents(t, r) }},
		{"ConcurrentStatements", func(t *testing.T) { concurrentStatements(t, r, follower) }},
		{"EveryKindOfTransaction", func(t *testing.T) { everyKindOfTransaction(t, r, follower) }},
		{"ReplacedParents", func(t *testing.T) { replacedParents(t, r, follower) }},
		{"CompressedDeletions", func(t *testing.T) { compressedDeletions(t, r, follower) }},
		{"ReferenceCycles", func(t *testing.T) { referenceCycles(t, r, follower) }},
		{"CascadesAndTriggers", func(t *testing.T) { cascadesAndTriggers(t, r, follower) }},
		{"FollowerResumes", func(t *testing.T) { followerResumes(t, r, follower, source) }},
		{"DivergedFollower", func(t *testing.T) { divergedFollower(t, r, plain, addr, refused) }},
		{"UnfitMaster", func(t *testing.T) { unfitMaster(t, r, plain) }},
		{"TailReportsStopReason", func(t *testing.T) { tailReportsStopReason(t, r) }},
		{"RepeatedPromotion", func(t *testing.T) { repeatedPromotion(t, r) }},
		{"DeposedTail", func(t *testing.T) { deposedTail(t, r) }},
	} {
		if !t.Run(part.name, func(t *testing.T) {
			old := r.t
			r.use(t, follower, plain)
			defer r.use(old, follower, plain)
			part.run(t)
		}) {
			return // stop here, because later subtests depend on the state that this subtest leaves
		}
	}
}

// use makes the rig and the given servers report failures to the subtest t.
func (r *rig) use(t *testing.T, servers ...*server) {
	r.t = t
	for _, s := range append(servers, r.master) {
		s.t = t
	}
}

func newRig(t *testing.T, args ...string) *rig {
	t.Helper()
	r := &rig{t: t, ctx: t.Context(), log: memlog.New(t)}
	r.journal = journal.New(r.log, journal.Base{}, testLogger(t))
	r.master = newServer(t, 101, append(semisyncArgs(), args...)...)
	r.log.Add(&entry.Value{Kind: entry.Epoch, Epoch: testEpoch, Node: testNode})
	if err := r.journal.WaitThrough(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	r.attach()
	return r
}

func (r *rig) options() tail.Options {
	return tail.Options{
		Socket: r.master.Socket, User: agentUser, Password: agentPassword, ReplicaID: 999, ReplicaUUID: gtid.UUID{1, 2, 3},
		Epoch: testEpoch, Node: testNode, ExpandDeletions: r.expands, ChunkSize: r.chunkSize, Logger: quiet(),
	}
}

func (r *rig) attach() {
	r.t.Helper()
	ctx, cancel := context.WithCancel(r.ctx)
	r.stop = cancel
	r.tail = tail.New(r.log, r.journal, r.options())
	r.ended = make(chan error, 1)
	go func(reader *tail.Tail, ended chan error) { ended <- reader.Run(ctx) }(r.tail, r.ended)
	wait, done := context.WithTimeout(r.t.Context(), deadline)
	defer done()
	if err := r.tail.WaitAttached(wait); err != nil {
		r.t.Fatalf("%v; tail: %v", err, r.tailError())
	}
}

// tailError returns the tail's error, or nil if it is still running.
func (r *rig) tailError() error {
	select {
	case err := <-r.ended:
		return err
	default:
		return nil
	}
}

// serve starts a Source, from which replicas can read the rig's log.
func (r *rig) serve(refused func(error)) (net.Addr, *Source) {
	r.t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		r.t.Fatal(err)
	}
	s := New(r.log, r.journal, Options{
		User: "repl", Password: "relay-secret", ServerID: 4242, ServerUUID: gtid.UUID{0xc1, 0xc2}, ServerVersion: mysqltest.Engine(r.t).Version.Release,
		CaughtUp: func() (paxos.Instance, bool) { return r.log.Chosen(), true }, OnRefuse: refused, Logger: quiet(),
	})
	ctx, cancel := context.WithCancel(r.ctx)
	done := make(chan struct{})
	go func() { _ = s.Serve(ctx, ln); close(done) }()
	r.t.Cleanup(func() { cancel(); <-done })
	return ln.Addr(), s
}

func (r *rig) drain() {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), deadline)
	defer cancel()
	for !r.tail.Stats().Drained {
		if err := retry.Sleep(ctx, time.Millisecond); err != nil {
			r.t.Fatalf("%v: %+v; tail: %v", err, r.tail.Stats(), r.tailError())
		}
	}
	if err := r.journal.WaitThrough(ctx, r.log.Chosen()); err != nil {
		r.t.Fatal(err)
	}
}

// writers runs f in n concurrent sessions.
func (r *rig) writers(n int, f func(db *sql.DB, k int) error) {
	r.t.Helper()
	db := r.master.conns(n)
	errs := make([]error, n)
	var wg sync.WaitGroup
	for k := range n {
		wg.Go(func() { errs[k] = f(db, k) })
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		r.t.Fatalf("%v; tail: %v", err, r.tailError())
	}
}

func insertMany(rows int) func(*sql.DB, int) error {
	return func(db *sql.DB, k int) error {
		for i := range rows {
			if _, err := db.Exec("INSERT INTO t.a (w, v) VALUES (?, ?)", k, strings.Repeat("x", (i*37)%3000)); err != nil {
				return err
			}
		}
		return nil
	}
}

func (r *rig) schema() {
	r.master.exec("CREATE DATABASE t")
	r.master.exec("CREATE TABLE t.a (id INT PRIMARY KEY AUTO_INCREMENT, w INT, v LONGTEXT)")
}

// droppedRoutines checks that the journal identifies dropped routines in the events of a real
// server.
func droppedRoutines(t *testing.T, r *rig) {
	for _, q := range []string{
		"USE t", "SET binlog_transaction_compression = 1",
		"CREATE PROCEDURE p() SELECT 1", "DROP PROCEDURE p",
		"CREATE FUNCTION F() RETURNS INT DETERMINISTIC RETURN 1", "/*!50003 DROP FUNCTION IF EXISTS `f` */",
		"CREATE PROCEDURE again() SELECT 1", "DROP PROCEDURE `t` . again", "CREATE PROCEDURE IF NOT EXISTS again() SELECT 1",
		"DROP PROCEDURE IF EXISTS never", "CREATE DATABASE gone", "CREATE PROCEDURE gone.p() SELECT 1", "DROP DATABASE gone",
		"CREATE DATABASE gone", "DROP PROCEDURE IF EXISTS gone.p", "DROP DATABASE gone",
		"CREATE PROCEDURE größe() SELECT 1", "DROP PROCEDURE größe",
		"/*!90200 CREATE LIBRARY l LANGUAGE JAVASCRIPT AS 'export function f() {}' */", "/*!90200 DROP LIBRARY l */", "SET binlog_transaction_compression = 0",
	} {
		r.master.exec(q)
	}
	r.drain()
	got, err := r.journal.Dropped(t.Context(), r.master.executed())
	slices.SortFunc(got, func(a, b queryevent.Routine) int { return strings.Compare(a.Name, b.Name) })
	want := []queryevent.Routine{{Type: queryevent.Function, Schema: "t", Name: "f"}, {Type: queryevent.Procedure, Schema: "t", Name: "größe"},
		{Type: queryevent.Procedure, Schema: "t", Name: "p"}}
	if slices.ContainsFunc(got, func(r queryevent.Routine) bool { return r.Type == queryevent.Library }) { // older servers skip the versioned comment
		want = slices.Insert(want, 2, queryevent.Routine{Type: queryevent.Library, Schema: "t", Name: "l"})
	}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("dropped %v, %v, want %v", got, err, want)
	}
}

// everyKindOfTransaction checks that every kind of transaction is replicated through the log to a
// second server.
func everyKindOfTransaction(t *testing.T, r *rig, follower *server) {
	r.writers(8, insertMany(60))
	m := r.master
	m.exec("SET gtid_next = 'AUTOMATIC:blue'")
	m.exec("INSERT INTO t.a (v) VALUES ('tagged')")
	m.exec("SET gtid_next = 'AUTOMATIC'")
	m.exec("SET binlog_transaction_compression = 1")
	m.exec("INSERT INTO t.a (v) VALUES (REPEAT('c', 100000))")
	m.exec("SET binlog_transaction_compression = 0")
	for _, q := range []string{
		"XA START 'x'", "INSERT INTO t.a (v) VALUES ('xa')", "XA END 'x'", "XA PREPARE 'x'", "XA COMMIT 'x'",
		"CREATE TABLE t.b AS SELECT * FROM t.a", "FLUSH BINARY LOGS", "CREATE USER u IDENTIFIED BY 'p'",
		"CREATE VIEW t.v AS SELECT 1", "ALTER TABLE t.b ADD c INT", "UPDATE t.b SET c = id * 2", "DELETE FROM t.b WHERE id % 3 = 0",
	} {
		m.exec(q)
	}
	r.drain()
	if got, want := r.journal.Executed(), m.executed(); !got.Equal(want) {
		t.Errorf("the log holds %v, the master %v", got, want)
	}
	follower.waitFor(r.journal.Executed())
	sameTables(t, m, follower, "t.a", "t.b")
	if c := r.journal.Counts(); c.Void != 0 || c.Repeated != 0 {
		t.Errorf("counts %+v", c)
	}
}

// cascadesAndTriggers tests foreign keys and triggers that change the same rows. In that case,
// MySQL logs events that its own replicas reject. The test covers plain, compressed, tagged and
// chunked transactions.
func cascadesAndTriggers(t *testing.T, r *rig, follower *server) {
	for _, q := range []string{
		"USE t",
		"CREATE TABLE parent (id INT PRIMARY KEY, v INT)",
		"CREATE TABLE child (id INT PRIMARY KEY, p INT, note TEXT, FOREIGN KEY (p) REFERENCES parent (id) ON UPDATE CASCADE ON DELETE CASCADE)",
		"CREATE TRIGGER parent_key BEFORE UPDATE ON parent FOR EACH ROW UPDATE child SET note = CONCAT('moves', note) WHERE p = OLD.id",
		"CREATE TRIGGER child_gone BEFORE DELETE ON child FOR EACH ROW DELETE FROM parent WHERE id = OLD.p",
		"INSERT INTO parent VALUES (10, 0), (20, 0), (30, 0), (40, 0), (50, 0)",
		"INSERT INTO child VALUES (1, 10, ''), (2, 10, ''), (3, 20, ''), (4, 20, ''), (5, 30, ''), (6, 40, '')",
		"INSERT INTO child WITH RECURSIVE n (i) AS (SELECT 100 UNION ALL SELECT i + 1 FROM n WHERE i < 200) SELECT i, 50, REPEAT('x', 20000) FROM n",
		"UPDATE parent SET id = 11 WHERE id = 10",
		"DELETE FROM child WHERE id = 3",
		"SET binlog_transaction_compression = 1", "UPDATE parent SET id = 31 WHERE id = 30", "SET binlog_transaction_compression = 0",
		"SET gtid_next = 'AUTOMATIC:green'", "DELETE FROM child WHERE id = 6", "SET gtid_next = 'AUTOMATIC'",
		"UPDATE parent SET id = 51 WHERE id = 50",
	} {
		r.master.exec(q)
	}
	r.drain()
	follower.waitFor(r.journal.Executed())
	sameTables(t, r.master, follower, "t.parent", "t.child")
}

// killDump kills the tail's connection on the server and waits for the tail to reconnect.
func (r *rig) killDump() {
	r.t.Helper()
	before := r.tail.Stats().Connections
	testenv.Eventually(r.t, "the tail has reconnected", func() bool {
		if s := r.tail.Stats(); s.Attached && s.Connections > before {
			return true
		}
		if id := r.dumpID(); id > r.killed { // a killed session can take a while to exit
			r.killed = id
			_, _ = r.master.DB.Exec(fmt.Sprintf("KILL %d", id))
		}
		return false
	})
}

// dumpID returns the ID of the newest binlog dump session.
func (r *rig) dumpID() int {
	r.t.Helper()
	var id sql.NullInt64
	err := r.master.DB.QueryRow("SELECT MAX(id) FROM information_schema.processlist WHERE command LIKE 'Binlog Dump%'").Scan(&id)
	if err != nil {
		r.t.Error(err)
	}
	return int(id.Int64)
}

// tailReconnects breaks the tail's connection while commits are pending, both before and after
// their values are chosen. No commit may be lost, logged twice or left hanging.
func tailReconnects(t *testing.T, r *rig) {
	for round := range 3 {
		r.log.Hold(true)
		done := make(chan struct{})
		go func() { defer close(done); r.writers(6, insertMany(2)) }()
		testenv.Eventually(t, "values wait", func() bool { return r.log.Queued() > 0 })
		r.killDump()
		if round == 1 {
			r.killDump()
		}
		r.log.Hold(false)
		<-done
	}
	r.writers(6, func(db *sql.DB, k int) error {
		if k == 0 {
			for range 5 {
				r.killDump()
			}
			return nil
		}
		return insertMany(20)(db, k)
	})
	r.drain()
	if got, want := r.journal.Executed(), r.master.executed(); !got.Equal(want) {
		t.Errorf("the log holds %v, the master %v", got, want)
	}
	if c := r.journal.Counts(); c.Void != 0 || c.Repeated != 0 {
		t.Errorf("counts %+v", c)
	}
	t.Logf("tail %+v", r.tail.Stats())
}

// repeatedPromotion checks that two operations are fast: the first commit after a promotion, and
// disconnecting the Tail from the master. Both can end up waiting for mysqld's semi-sync
// acknowledgement receiver thread, which wakes only once a second while it is idle.
func repeatedPromotion(t *testing.T, r *rig) {
	r.drain()
	r.stop()
	<-r.ended
	m := r.master
	readOnly := func() { m.exec("SET GLOBAL super_read_only = ON") }
	release := func(context.Context) { m.exec("SET GLOBAL rpl_semi_sync_source_enabled = OFF") }
	tails := tail.NewTails(r.ctx, func(context.Context, uint64) *tail.Tail { return tail.New(r.log, r.journal, r.options()) }, release)
	readOnly()
	release(r.ctx)
	const rounds = 7
	var commits, detaches []time.Duration
	for range rounds {
		if err := tails.Attach(t.Context(), testEpoch, func(err error) { t.Errorf("the tail ended: %v", err) }); err != nil {
			t.Fatal(err)
		}
		m.exec("SET GLOBAL rpl_semi_sync_source_enabled = ON")
		m.exec("SET GLOBAL super_read_only = OFF")
		m.exec("SET GLOBAL read_only = OFF")
		began := time.Now()
		m.exec("INSERT INTO t.a (w) VALUES (1)")
		commits = append(commits, time.Since(began))
		readOnly()
		began = time.Now()
		if err := tails.Detach(t.Context()); err != nil {
			t.Fatal(err)
		}
		detaches = append(detaches, time.Since(began))
	}
	t.Logf("commits %v, detaches %v", commits, detaches)
	for what, took := range map[string][]time.Duration{"first commit": commits, "end of the tail": detaches} {
		slices.Sort(took)
		if took[rounds/2] > 500*time.Millisecond {
			t.Errorf("the %s took %v", what, took)
		}
	}
	m.exec("SET GLOBAL rpl_semi_sync_source_enabled = ON")
	m.exec("SET GLOBAL super_read_only = OFF")
	m.exec("SET GLOBAL read_only = OFF")
	r.attach()
}

// deposedTail checks that the Tail stops when its node is no longer the master. Commits that are
// waiting for an acknowledgement must stay blocked in mysqld.
func deposedTail(t *testing.T, r *rig) {
	r.drain()
	acked := r.tail.Stats().Acked
	r.log.Add(&entry.Value{Kind: entry.Epoch, Epoch: testEpoch + 1, Node: testNode + 1})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	commit := make(chan error, 1)
	db := r.master.conns(1)
	go func() {
		_, err := db.ExecContext(ctx, "INSERT INTO t.a (v) VALUES ('late')")
		commit <- err
	}()
	select {
	case err := <-r.ended:
		if !errors.Is(err, journal.ErrSuperseded) {
			t.Fatalf("tail ended with %v", err)
		}
	case err := <-commit:
		t.Fatalf("commit answered %v", err)
	}
	if got := r.tail.Stats().Acked; got.After(acked) && r.journal.Counts().Void == 0 {
		t.Errorf("acknowledged %v", got)
	}
	if n := r.journal.Counts().Void; n != 1 {
		t.Errorf("%d void values, want 1", n)
	}
}

// largeTransactions checks that a 200 MB transaction is replicated in chunks. One of its events
// exceeds the packet size limit. The test also breaks the Tail's connection to the master while
// chunks are waiting to be chosen.
func largeTransactions(t *testing.T, r *rig, follower *server) {
	m := r.master
	writer := m.conns(1) // a separate connection, because killDump needs the main session while the writer waits in COMMIT
	for _, statement := range []string{
		"SET SESSION cte_max_recursion_depth = 1000",
		"BEGIN",
		"INSERT INTO t.a (w, v) VALUES (1, REPEAT('abcdefgh', 5 << 20))", // 40 MB
		"INSERT INTO t.a (w, v) WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 160) " +
			"SELECT i, REPEAT(CHAR(64 + i % 26), 1 << 20) FROM n",
	} {
		if _, err := writer.Exec(statement); err != nil {
			t.Fatal(err)
		}
	}
	r.log.Hold(true)
	done := make(chan error, 1)
	go func() { _, err := writer.Exec("COMMIT"); done <- err }()
	testenv.Eventually(t, "chunks wait", func() bool { return r.log.Queued() > 50 })
	r.killDump()
	r.log.Hold(false)
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	m.exec("INSERT INTO t.a (w, v) VALUES (2, 'after')")
	r.drain()
	follower.waitFor(r.journal.Executed())
	sameTables(t, m, follower, "t.a")
	m.exec("TRUNCATE t.a") // later subtests do not need these rows
	t.Logf("tail %+v", r.tail.Stats())
}

// followerResumes checks that a replica resumes from its InnoDB state after it is stopped or
// killed.
func followerResumes(t *testing.T, r *rig, follower *server, source *Source) {
	done := make(chan struct{})
	go func() { defer close(done); r.writers(4, insertMany(150)) }()
	for range 3 {
		follower.exec("STOP REPLICA")
		follower.exec("START REPLICA")
	}
	follower.Kill()
	follower.start()
	follower.exec("START REPLICA")
	<-done
	r.drain()
	follower.waitFor(r.journal.Executed())
	sameTables(t, r.master, follower, "t.a")
	// While the source is idle, its heartbeats must not make the replica disconnect.
	dumps := source.Stats().Dumps
	follower.exec("SET GLOBAL replica_net_timeout = 1")
	follower.exec("STOP REPLICA")
	follower.exec("START REPLICA")
	sum := follower.status("Last_IO_Error")
	testenv.Eventually(t, "a heartbeat after transactions", func() bool { return follower.status("Replica_IO_Running") == "Yes" })
	r.writers(1, insertMany(3))
	r.drain()
	follower.waitFor(r.journal.Executed())
	if e := follower.status("Last_IO_Error"); e != "" || sum != "" {
		t.Errorf("replica I/O error: %s%s", sum, e)
	}
	t.Logf("dumps %d, then %+v", dumps, source.Stats())
}

// divergedFollower checks that a server with an errant transaction is rejected, and reports the
// reason.
func divergedFollower(t *testing.T, r *rig, follower *server, addr net.Addr, refused <-chan error) {
	r.drain()
	follower.exec("CREATE DATABASE mine")
	errant := follower.executed()
	follower.replicate(addr)
	err := <-refused
	var d *DivergenceError
	if !errors.As(err, &d) || !d.Extra.Equal(errant) {
		t.Errorf("refused with %v, want the extra set %v", err, errant)
	}
	testenv.Eventually(t, "the replica reports the reason", func() bool {
		return strings.Contains(follower.status("Last_IO_Error"), "never chosen")
	})
}

// unfitMaster checks that a server whose settings could lose commits is rejected before any event
// is read.
func unfitMaster(t *testing.T, r *rig, plain *server) {
	l := memlog.New(t)
	o := r.options()
	o.Socket = plain.Socket
	reader := tail.New(l, journal.New(l, journal.Base{}, quiet()), o)
	if err := reader.Run(t.Context()); !errors.Is(err, tail.ErrUnsuitableMaster) || !strings.Contains(err.Error(), "semisync_source") {
		t.Errorf("tail ended with %v", err)
	}
	plain.exec("INSTALL PLUGIN rpl_semi_sync_source SONAME 'semisync_source.so'")
	reader = tail.New(l, journal.New(l, journal.Base{}, quiet()), o)
	if err := reader.Run(t.Context()); !errors.Is(err, tail.ErrUnsuitableMaster) || !strings.Contains(err.Error(), "rpl_semi_sync_source_enabled") {
		t.Errorf("tail ended with %v", err)
	}
}

// tailReportsStopReason checks which error stops the Tail in three cases: the server has
// transactions that the log lacks, the server lacks transactions from the log, and the server is
// killed.
func tailReportsStopReason(t *testing.T, r *rig) {
	r.drain()
	r.stop()
	if err := <-r.ended; !errors.Is(err, context.Canceled) {
		t.Errorf("tail ended with %v", err)
	}
	empty := memlog.New(t)
	reader := tail.New(empty, journal.New(empty, journal.Base{}, quiet()), r.options())
	if err := reader.Run(t.Context()); !errors.Is(err, tail.ErrDiverged) {
		t.Errorf("tail ended with %v", err)
	}
	forgetful := tail.New(r.log, ledgerWithExtraGTID{r.journal, memlog.GTID(7)}, r.options())
	if err := forgetful.Run(t.Context()); !errors.Is(err, tail.ErrUnsuitableMaster) || !strings.Contains(err.Error(), "lacks") {
		t.Errorf("a server that lacks a part of the log: tail ended with %v", err)
	}
	r.attach()
	// Rotate the binary log, which makes mysqld persist the GTIDs of statements that changed no
	// rows. Otherwise the kill below would lose those GTIDs, and the server would lack a part of
	// the log. Only a follower receives such statements again, from a Source.
	r.master.exec("FLUSH BINARY LOGS")
	r.drain()
	r.master.Kill()
	r.master.start()
	if err := <-r.ended; !errors.Is(err, tail.ErrServerGone) {
		t.Errorf("tail ended with %v", err)
	}
	r.attach()
}

// ledgerWithExtraGTID is a Validator that reports one additional transaction.
type ledgerWithExtraGTID struct {
	*journal.Journal
	more gtid.GTID
}

func (l ledgerWithExtraGTID) Executed() *gtid.Set {
	set := l.Journal.Executed()
	set.Add(l.more)
	return set
}

func testLogger(t testing.TB) *slog.Logger {
	return slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelDebug}))
}

func quiet() *slog.Logger { return slog.New(slog.DiscardHandler) }

package source

import (
	"context"
	"database/sql"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

var (
	catchUpWorkloads = flag.Int("catch-up-workloads", 0, "number of workloads in TestCatchUpDrill")
	engineSeries     = flag.String("engine-series", "", "run the servers on this series of MySQL, such as 8.4")
	catchUpSeed      = flag.Int("catch-up-seed", 1, "seed of the first workload in TestCatchUpDrill")
	catchUpTables    = flag.Int("catch-up-tables", 2000, "number of tables that the workloads of TestCatchUpDrill can use")
	catchUpSize      = flag.Int("catch-up-size", 600, "most transactions in a workload of TestCatchUpDrill")
)

func TestMain(m *testing.M) {
	flag.Parse()
	if *engineSeries != "" {
		if err := mysqltest.UseSeries(context.Background(), *engineSeries); err != nil {
			log.Fatal(err)
		}
	}
	m.Run()
}

const (
	// readerDelay is the tests' value of replication.max_reader_delay.
	readerDelay = time.Second
	// catchUpSlack is what a follower may need beyond twice the master's time.
	catchUpSlack = 3 * time.Second
)

// workload is a backlog of application transactions, and the circumstances in which it is applied.
type workload struct {
	seed         uint64
	scenes       []scene
	transactions int
	clients      int
	session      string // a statement with which each client begins
	// queued is set if the follower receives the transactions while its applier is blocked. Otherwise it
	// is disconnected meanwhile.
	queued  bool
	readers int
}

func newWorkload(seed uint64, size, tenants int) workload {
	rng := rand.New(rand.NewPCG(seed, 0))
	w := workload{
		seed: seed, transactions: size/3 + rng.IntN(size-size/3), clients: pick(rng, 1, 1, 2, 4, 8),
		queued: rng.IntN(2) == 0, readers: pick(rng, 0, 0, 0, 1, 3),
		session: pick(rng, "DO 0", "DO 0", "DO 0", "SET binlog_row_image = MINIMAL", "SET binlog_transaction_compression = ON",
			"SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED"),
	}
	for _, i := range rng.Perm(len(scenes))[:pick(rng, 1, 1, 2, 3)] {
		w.scenes = append(w.scenes, scenes[i](rng))
	}
	if tenants > 0 && rng.IntN(6) == 0 {
		w.scenes = append(w.scenes, tenantScene(tenants))
		w.transactions *= 3
	}
	return w
}

func (w workload) String() string {
	var names []string
	for _, s := range w.scenes {
		names = append(names, s.name)
	}
	return fmt.Sprintf("seed %d (%s; %d transactions, %d clients, %d readers, queued %t, %s)",
		w.seed, strings.Join(names, " + "), w.transactions, w.clients, w.readers, w.queued, w.session)
}

func (w workload) tables() (names []string) {
	for _, s := range w.scenes {
		for _, t := range s.tables {
			names = append(names, t[0])
		}
	}
	return names
}

// outcome is how a follower has applied a workload.
type outcome struct {
	master, follower time.Duration
	sent, batched    uint64
	restarts         uint64
}

// TestCatchUpDrill gives a follower backlogs of generated application workloads, some of them beside
// readers that take locks. The follower must get the master's rows without an error, within twice the
// master's time and catchUpSlack. Readers may add readerDelay.
func TestCatchUpDrill(t *testing.T) {
	if *catchUpWorkloads == 0 {
		testenv.RunBy(t, "catch-up-drill")
	}
	b := newBatchRig(t, "loose_innodb_native_foreign_keys")
	b.cached.Store(true)
	b.source.renewAfter = renewAfter
	b.createTenants(*catchUpTables)
	var ratios []float64
	var closest float64
	for i := range *catchUpWorkloads {
		w := newWorkload(uint64(*catchUpSeed+i), *catchUpSize, *catchUpTables)
		b.follower.Batches.Ledger().Serialize(0) // a deadlock in one workload must not help the next
		o := b.apply(w)
		limit := 2*o.master + catchUpSlack + readerDelay*time.Duration(min(w.readers, 1))
		line := fmt.Sprintf("%v: master %.2f s, follower %.2f s, %d of %d batched, %d restarts",
			w, o.master.Seconds(), o.follower.Seconds(), o.batched, o.sent, o.restarts)
		if o.follower > limit {
			t.Errorf("TOO SLOW: %s", line)
		} else {
			t.Log(line)
		}
		closest = max(closest, o.follower.Seconds()/limit.Seconds())
		if w.readers == 0 {
			ratios = append(ratios, o.follower.Seconds()/o.master.Seconds())
		}
	}
	b.compareTenants(*catchUpTables)
	slices.Sort(ratios)
	if len(ratios) > 0 {
		t.Logf("the follower's time to the master's, without readers: median %.2f, highest %.2f", ratios[len(ratios)/2], ratios[len(ratios)-1])
	}
	t.Logf("the slowest workload has used %.0f %% of its limit", 100*closest)
}

func (b *batchRig) createTenants(n int) {
	b.master.exec("CREATE DATABASE tenants")
	for i := range n {
		b.master.exec(fmt.Sprintf("CREATE TABLE tenants.t%d (id INT PRIMARY KEY, v INT)", i))
		if i%200 == 199 {
			b.catchUp()
		}
	}
	b.catchUp()
}

func (b *batchRig) compareTenants(n int) {
	for i := range n {
		b.compareRows(fmt.Sprintf("tenants.t%d", i), "at the end")
	}
}

func (b *batchRig) compareRows(name, when string) {
	b.t.Helper()
	var ignored, want, got string
	must(b.t, b.master.DB.QueryRow("CHECKSUM TABLE "+name).Scan(&ignored, &want))
	must(b.t, b.follower.DB().QueryRow("CHECKSUM TABLE "+name).Scan(&ignored, &got))
	if got != want {
		b.t.Fatalf("%s: table %s has the checksum %s, on the master %s", when, name, got, want)
	}
}

// apply runs a workload in a new schema, lets the follower apply it as a backlog, and compares the rows.
func (b *batchRig) apply(w workload) (o outcome) {
	b.createTables(w)
	release := b.restartReplication
	if w.queued {
		release = b.lock("LOCK TABLES b.marks READ")
		b.master.exec("INSERT INTO b.marks VALUES ()")
	} else {
		must(b.t, b.follower.Replica.Stop(b.ctx, true))
	}
	before := b.source.Stats()
	o.master = b.runClients(w)
	stopReaders := b.startReaders(w)
	began := time.Now()
	release()
	b.catchUp()
	o.follower = time.Since(began)
	stopReaders()

	now := b.source.Stats()
	o.sent = now.Transactions - before.Transactions
	o.batched = now.Batched - before.Batched
	o.restarts = now.Dumps - before.Dumps
	if !w.queued {
		o.restarts--
	}
	for _, name := range w.tables() {
		b.compareRows("w."+name, w.String())
	}
	b.master.exec("USE b")
	b.master.exec("DROP DATABASE w")
	return o
}

func (b *batchRig) createTables(w workload) {
	b.master.exec("CREATE DATABASE w")
	b.master.exec("USE w")
	for _, s := range w.scenes {
		for _, t := range s.tables {
			b.master.exec("CREATE TABLE " + t[0] + " (" + t[1] + ")")
		}
		for _, statement := range s.fill {
			b.master.exec(statement)
		}
	}
	b.catchUp()
}

// runClients runs the transactions of a workload on the master, and returns how long that took.
func (b *batchRig) runClients(w workload) time.Duration {
	var next atomic.Int64
	began := time.Now()
	for _, s := range w.scenes {
		for _, statement := range s.first {
			b.master.exec(statement)
		}
	}
	b.writers(w.clients, func(db *sql.DB, k int) error {
		db.SetMaxIdleConns(0)
		conn, err := db.Conn(b.ctx)
		if err != nil {
			return err
		}
		defer conn.Close()
		rng := rand.New(rand.NewPCG(w.seed, uint64(k+1)))
		err = table.Exec(b.ctx, conn, "USE w", w.session)
		for n := int(next.Add(1) - 1); err == nil && n < w.transactions; n = int(next.Add(1) - 1) {
			err = commitOrRollBack(b.ctx, conn, w.scenes[n%len(w.scenes)].transaction(rng, n/len(w.scenes)))
		}
		return err
	})
	return time.Since(began)
}

// commitOrRollBack runs one transaction. It is rolled back if it conflicts with another, or violates a key.
func commitOrRollBack(ctx context.Context, conn *sql.Conn, statements []string) error {
	const (
		duplicate = 1062
		lockWait  = 1205
		deadlock  = 1213
		hasChild  = 1451
		noParent  = 1452
	)
	if len(statements) > 1 {
		statements = slices.Concat([]string{"BEGIN"}, statements, []string{"COMMIT"})
	}
	err := table.Exec(ctx, conn, statements...)
	if wire.HasCode(err, duplicate, lockWait, deadlock, hasChild, noParent) {
		return table.Exec(ctx, conn, "ROLLBACK")
	}
	return err
}

// endReaders enforces readerDelay on the follower until stop is called. It counts the ended sessions.
func (b *batchRig) endReaders() (ended *atomic.Int64, stop func()) {
	ended = new(atomic.Int64)
	ctx, cancel := context.WithCancel(b.ctx)
	var running sync.WaitGroup
	b.follower.Sessions.Disconnect = func(uint32, string) {
		ended.Add(1)
		b.readersPaused.Store(time.Now().Add(time.Second).UnixNano()) // as the proxy does
	}
	running.Go(func() { b.follower.Replica.EndBlockingReaders(ctx, func() time.Duration { return readerDelay }) })
	return ended, func() {
		testenv.Eventually(b.t, "deadlocks are detected again", func() bool { return b.one("SELECT @@GLOBAL.innodb_deadlock_detect") == "1" })
		cancel()
		running.Wait()
	}
}

// readerPool returns connections to the follower for a client's account.
func (b *batchRig) readerPool() *sql.DB {
	cfg := mysql.NewConfig()
	cfg.User = "reader"
	cfg.Net, cfg.Addr = "unix", b.follower.Socket()
	cfg.Logger = &mysql.NopLogger{}
	connector, err := mysql.NewConnector(cfg)
	must(b.t, err)
	db := sql.OpenDB(connector)
	db.SetMaxIdleConns(0)
	return db
}

// startReaders starts clients on the follower that repeat locking reports, and reconnect when they fail.
func (b *batchRig) startReaders(w workload) (stop func()) {
	if w.readers == 0 {
		return func() {}
	}
	db, tables := b.readerPool(), w.tables()
	_, stopEnding := b.endReaders()
	ctx, cancel := context.WithCancel(b.ctx)
	var running sync.WaitGroup
	for k := range w.readers {
		running.Go(func() {
			rng := rand.New(rand.NewPCG(w.seed, uint64(100+k)))
			for retry.Sleep(ctx, max(time.Millisecond, time.Until(time.Unix(0, b.readersPaused.Load())))) == nil {
				if conn, err := db.Conn(ctx); err == nil {
					_ = table.Exec(ctx, conn, append([]string{"USE w"}, readerStatements(rng, pick(rng, tables...), pick(rng, tables...))...)...)
					_ = conn.Close()
				}
			}
		})
	}
	testenv.Eventually(b.t, "a reader has begun", func() bool {
		return b.one("SELECT COUNT(*) FROM information_schema.processlist WHERE user = 'reader'") != "0"
	})
	return func() {
		cancel()
		running.Wait()
		must(b.t, db.Close())
		_, err := b.follower.Sessions.KillClients(b.ctx)
		must(b.t, err)
		stopEnding()
	}
}

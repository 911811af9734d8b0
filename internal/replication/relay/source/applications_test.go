package source

import (
	"database/sql"
	"math/rand/v2"
	"strings"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// checkApplications runs the checks that TestCatchUpDrill complements. They need no clock.
func (b *batchRig) checkApplications() {
	b.cached.Store(true)
	defer b.cached.Store(false)
	b.checkJobsInKeyOrder()
	b.checkUnforeseenDeadlocks()
	b.checkManyTables()
	b.checkChunks()
	b.checkDeadlockWithReader()
	b.checkReadersAreEnded()
}

// checkJobsInKeyOrder checks that workers do not deadlock on the gap locks of a unique index, even if
// each transaction is sent separately. A deadlock would restart replication.
func (b *batchRig) checkJobsInKeyOrder() {
	b.enabled.Store(false)
	defer b.enabled.Store(true)
	for _, generate := range []func(*rand.Rand) scene{settingsScene, reloadScene, rankScene} {
		b.follower.Batches.Ledger().Serialize(0)
		w := workload{scenes: []scene{generate(rand.New(rand.NewPCG(1, 1)))}, transactions: 60, clients: 1, session: "DO 0"}
		if o := b.apply(w); o.restarts != 0 || b.follower.Batches.Ledger().Applier().Serial {
			b.t.Errorf("%v: the workers have deadlocked", w)
		}
	}
}

// checkManyTables checks that a table is batched from its first change on, and regardless of DDL on others.
func (b *batchRig) checkManyTables() {
	const tenants = 80
	b.createTenants(tenants)
	w := workload{scenes: []scene{tenantScene(tenants), migrationScene(b.rng)}, transactions: 240, clients: 1, session: "DO 0"}
	if o := b.apply(w); o.batched < o.sent*9/10 {
		b.t.Errorf("%v: %d of %d transactions were batched", w, o.batched, o.sent)
	}
	b.compareTenants(tenants)
}

// checkChunks checks that transactions which the log has in chunks are batched like whole ones. Both
// runs have the same statements, and must give the master's rows.
func (b *batchRig) checkChunks() {
	w := workload{scenes: []scene{rankScene(b.rng), counterScene(b.rng)}, transactions: 40, clients: 1, session: "DO 0"}
	whole := b.apply(w)
	reattach := func(chunkSize int) {
		b.drain()
		b.rig.stop()
		<-b.ended
		b.chunkSize = chunkSize
		b.attach()
	}
	reattach(200)
	defer reattach(0)
	if chunked := b.apply(w); chunked.batched != whole.batched || whole.batched == 0 {
		b.t.Errorf("%d transactions in chunks were batched, but %d whole ones", chunked.batched, whole.batched)
	}
}

// reader runs statements in a new session of a client on the follower.
func (b *batchRig) reader(statements ...string) (conn *sql.Conn, end func()) {
	db := b.readerPool()
	conn, err := db.Conn(b.ctx)
	must(b.t, err)
	must(b.t, table.Exec(b.ctx, conn, append([]string{"USE b"}, statements...)...))
	return conn, func() {
		_ = conn.Close()
		_ = db.Close()
	}
}

// checkUnforeseenDeadlocks reuses unique values in a spelling that the source takes for other values.
// Each pair of transactions could deadlock. After the first deadlock, the rest must run in order.
func (b *batchRig) checkUnforeseenDeadlocks() {
	b.enabled.Store(false)
	defer b.enabled.Store(true)
	defer b.follower.Batches.Ledger().Serialize(0)
	w := workload{scenes: []scene{respellingScene("email", "üser")}, transactions: 200, clients: 1, session: "DO 0"}
	o := b.apply(w)
	// During STOP REPLICA, a worker does not sleep between its retries, and can use up all of them. That
	// applies to the four transactions that the rig allows in progress, but to no later one.
	const onlyOneRound = "SELECT COUNT_TRANSACTIONS_RETRIES <= 4 * @@replica_transaction_retries FROM performance_schema.replication_applier_status"
	if o.restarts > 1 || b.one(onlyOneRound) != "1" {
		b.t.Errorf("%v: the workers kept deadlocking; %d restarts", w, o.restarts)
	}
}

// checkDeadlockWithReader makes the applier the victim of a deadlock while it searches an index of a table
// without a key. MySQL ignores that error. In the other round, it reports the error as a missing row.
func (b *batchRig) checkDeadlockWithReader() {
	for _, statement := range []string{
		"CREATE TABLE posts (id INT PRIMARY KEY, state INT)", "CREATE TABLE post_tags (tag INT, post INT, KEY (tag), KEY (post))",
		"INSERT INTO posts SELECT n, 0 FROM " + allKeys, "INSERT INTO post_tags SELECT t.id, p.id FROM posts p, numbers t WHERE t.id <= 2 ORDER BY p.id, t.id",
	} {
		b.master.exec(statement)
	}
	for post, locked := range map[string]string{"2": "BETWEEN 100 AND 200", "0": "BETWEEN 0 AND 200"} {
		b.catchUp()
		conn, end := b.reader("BEGIN", "CREATE TEMPORARY TABLE some_tags SELECT * FROM post_tags FORCE INDEX (post) WHERE post "+locked)
		b.master.mustSession("USE b", "BEGIN", "UPDATE posts SET state = 1 WHERE id = "+post, "DELETE FROM post_tags WHERE post = "+post, "COMMIT")
		b.master.exec("INSERT INTO marks VALUES ()")
		testenv.Eventually(b.t, "the applier waits for the reader", func() bool {
			return b.one("SELECT COUNT(*) FROM performance_schema.data_lock_waits") != "0"
		})
		must(b.t, table.Exec(b.ctx, conn, "CREATE TEMPORARY TABLE all_posts SELECT * FROM posts", "COMMIT"))
		end()
		b.catchUp()
		b.compareRows("b.posts", "after a deadlock")
		b.compareRows("b.post_tags", "after a deadlock")
	}
}

// checkReadersAreEnded blocks the applier with each kind of lock. Only the blocking session may be ended.
func (b *batchRig) checkReadersAreEnded() {
	ended, stop := b.endReaders()
	defer stop()
	bystander, end := b.reader("BEGIN", "SELECT COUNT(*) FROM history FOR SHARE")
	defer end()
	var blockers []*sql.Conn
	for _, c := range [][2]string{
		{"BEGIN; SELECT COUNT(*) FROM posts FOR SHARE", "UPDATE posts SET state = 2"},
		{"LOCK TABLES post_tags READ", "INSERT INTO post_tags VALUES (0, 0)"},
		{"BEGIN; SELECT COUNT(*) FROM numbers", "ALTER TABLE numbers COMMENT 'changed'"},
		{"LOCK TABLES zoned READ", "FLUSH TABLES zoned"},
	} {
		conn, end := b.reader(strings.Split(c[0], "; ")...)
		defer end()
		blockers = append(blockers, conn)
		b.master.exec(c[1])
	}
	b.catchUp()
	for i, conn := range blockers {
		if conn.PingContext(b.ctx) == nil {
			b.t.Errorf("blocking session %d was not ended", i)
		}
	}
	if err := bystander.PingContext(b.ctx); err != nil || int(ended.Load()) < len(blockers) {
		b.t.Errorf("%d clients were told why; the session that blocks nothing: %v", ended.Load(), err)
	}
}

// checkUnloggedCascadesAreBatched checks which changes of a parent table are batched if the follower must
// execute cascades itself.
func (b *batchRig) checkUnloggedCascadesAreBatched() {
	const fullText = ", s TEXT, FULLTEXT (s)"
	for _, c := range []struct {
		actions, grandchild, change string
		batched                     bool
	}{
		{"ON DELETE CASCADE", "", "DELETE FROM top WHERE id = #", true},
		{"ON UPDATE SET NULL", "", "UPDATE top SET id = -id WHERE id = #", true},
		{"ON DELETE CASCADE ON UPDATE CASCADE", fullText, "UPDATE top SET v = 1 WHERE id = #", true},
		{"", fullText, "DELETE FROM top WHERE id = # + 1000", true},
		{"ON DELETE CASCADE", fullText, "DELETE FROM top WHERE id = #", false},
		{"ON UPDATE CASCADE", fullText, "UPDATE top SET id = -id WHERE id = #", false},
	} {
		b.applyAsBacklog("CREATE TABLE top (id INT PRIMARY KEY, v INT)", "INSERT INTO top SELECT id, 0 FROM numbers UNION SELECT id + 1000, 0 FROM numbers")
		before := b.source.Stats().Batched
		// The first change makes the source read that the table has no children yet.
		b.applyAsBacklog(append([]string{
			"DELETE FROM top WHERE id = 1100",
			"CREATE TABLE middle (id INT PRIMARY KEY, top INT, FOREIGN KEY (top) REFERENCES top (id) " + c.actions + ")",
			"CREATE TABLE bottom (id INT PRIMARY KEY, middle INT, FOREIGN KEY (middle) REFERENCES middle (id) " + c.actions + c.grandchild + ")",
			"INSERT INTO middle SELECT id, id FROM numbers", "INSERT INTO bottom (id, middle) SELECT id, id FROM numbers",
		}, repeatChanges(c.change)...)...)
		if batched := b.source.Stats().Batched - before; (batched > 0) != c.batched {
			b.t.Errorf("%+v: %d transactions were batched", c, batched)
		}
		for _, name := range []string{"b.top", "b.middle", "b.bottom"} {
			b.compareRows(name, c.change)
		}
		b.master.exec("DROP TABLE bottom, middle, top")
	}
}

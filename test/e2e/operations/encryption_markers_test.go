package operations

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

var testEncryption = flag.Bool("encryption", false, "run the long tests of encryption at rest")

func onlyEncryption(t *testing.T) {
	t.Helper()
	if !*testEncryption {
		testenv.RunBy(t, "test-encryption")
	}
}

// convertLosingArgs also converts tables with histograms.
var convertLosingArgs = []string{"encryption", "convert", "--accept", "blocked_writes,lost_features"}

// markedCluster has three data nodes and a witness, and stores the marker in every way that it can.
type markedCluster struct {
	*drill.Cluster
	t     *testing.T
	ctx   context.Context
	patch func() // installs a later release of MySQL; nil if there is none
}

// separateTmpdir configures what the manual asks for: MySQL cannot encrypt temporary tables, so they are kept off the
// volume that is searched.
func separateTmpdir(t *testing.T) string {
	return fmt.Sprintf("[engine.options]\ntmpdir = %q\n", t.TempDir())
}

func startMarked(t *testing.T, engine install.Install, encrypted bool) *markedCluster {
	options := drill.Options{Nodes: 3, Extra: separateTmpdir(t) + fixture.LongLease, SkipTimeZones: true, Encrypted: encrypted}
	m := &markedCluster{Cluster: fixture.StartWithEngine(t, options, engine), t: t, ctx: fixture.Timeout(t, 15*time.Minute)}
	m.run("config", "set", config.AcceptSharedVolumeKey, "true")
	return m
}

// forEachSeries runs a test on the default MySQL, and on the series of which two releases are available.
func forEachSeries(t *testing.T, encrypted bool, test func(*markedCluster)) {
	run := func(t *testing.T, engine install.Install, patch func()) {
		m := startMarked(t, engine, encrypted)
		m.patch = patch
		test(m)
	}
	t.Run("default", func(t *testing.T) { run(t, fixture.Engine, nil) })
	t.Run("patched", func(t *testing.T) {
		onlyEncryption(t)
		earlier, later := mysqltest.Release(t, "8.4.0"), mysqltest.Release(t, "8.4.2")
		link := filepath.Join(t.TempDir(), "engine")
		fixture.NoError(t, os.Symlink(earlier.Basedir, link))
		t.Setenv(install.EnvBasedir, link)
		run(t, earlier, func() { fixture.NoError(t, errors.Join(os.Remove(link), os.Symlink(later.Basedir, link))) })
	})
}

func TestMarkersAreInNoFileOfEncryptedCluster(t *testing.T) {
	testenv.OnlyFull(t)
	forEachSeries(t, true, func(m *markedCluster) {
		m.live(m.requireNoMarker)
		m.run("encryption", "rotate")
		m.requireEncrypted()
	})
}

func TestMarkersAreFoundUntilClusterIsConverted(t *testing.T) {
	testenv.OnlyFull(t)
	onlyEncryption(t)
	forEachSeries(t, false, func(m *markedCluster) {
		var found []string
		m.live(func(string) { found = append(found, filesWithMarker(m.t, m.dir())...) })
		for _, place := range []string{
			`node1/log/`, `node4/log/`, `tail\.binlog`, `shop/t\.ibd`, `binlog\.\d`, `relay`, `redo`, `repaired/`, `slow\.log`,
		} {
			if !slices.ContainsFunc(found, regexp.MustCompile(place).MatchString) {
				m.t.Errorf("the search has found nothing in %s, only in %q", place, found)
			}
		}
		fixture.NoError(m.t, m.Encrypt())
		m.run("rolling-restart")
		m.run(convertLosingArgs...)
		m.run("rolling-restart")
		m.requireEncrypted()
	})
}

func (m *markedCluster) dir() string { return filepath.Dir(m.Nodes[0].Dir()) }

func (m *markedCluster) run(args ...string) {
	m.t.Helper()
	m.t.Logf("%v\n%s", args, fixture.MustRun(m.t, m.ctx, m.Cluster, args...))
}

func (m *markedCluster) exec(statements ...string) {
	m.t.Helper()
	fixture.NoError(m.t, m.Exec(m.ctx, statements...))
}

func (m *markedCluster) requireNoMarker(step string) {
	if found := filesWithMarker(m.t, m.dir()); len(found) > 0 {
		m.t.Errorf("after %s, the marker is in %q", step, found)
	}
}

// requireEncrypted checks that the files agree with the status, and that the rows have survived.
func (m *markedCluster) requireEncrypted() {
	testenv.EventuallyNil(m.t, "the status", func() error { return <-begin(m.ctx, m.Cluster, "encryption", "status") })
	m.requireNoMarker("all steps")
	fixture.RequireConverged(m.t, m.Cluster)
	fixture.NoError(m.t, fixture.CheckValue(m.Cluster, m.Nodes[0], "SELECT v FROM shop.t WHERE id = 1", marker))
}

// live takes the cluster through its life. It searches after each step, because later ones delete files.
func (m *markedCluster) live(search func(step string)) {
	for _, step := range []struct {
		name string
		do   func()
	}{
		{"the writes", m.write}, {"a failover", m.failOver}, {"a rebuild", m.rebuild}, {"a repair", m.repair},
		{"a test restore", m.testRestore}, {"a patch", m.upgrade},
	} {
		step.do()
		fixture.NoError(m.t, m.WaitHealthy(m.ctx))
		search(step.name)
	}
}

const markerText = "'" + marker + "'"

func (m *markedCluster) write() {
	fixture.JoinNode(m.t, m.Cluster, 4, "1 voter, 2 voter, 3 voter, 4 witness", "--role", "witness").Witness = true
	m.run("config", "set", "access_log.enabled", "true", "access_log.writes", "true")
	m.exec("CREATE DATABASE shop /*!80016 DEFAULT ENCRYPTION='N' */", "USE shop",
		"CREATE TABLE t (id INT PRIMARY KEY, v VARCHAR(100), b LONGTEXT, KEY (v))",
		"CREATE TABLE words (id INT PRIMARY KEY, v TEXT, FULLTEXT (v))",
		"CREATE TABLE parts (id INT, v TEXT) PARTITION BY HASH (id) PARTITIONS 2",
		"INSERT INTO t (id, v) VALUES (1, "+markerText+"), (2, "+markerText+"), (3, "+markerText+")",
		"INSERT INTO words SELECT id, v FROM t", "INSERT INTO parts SELECT id, v FROM t",
		"ANALYZE TABLE t UPDATE HISTOGRAM ON v",
		"INSERT INTO t SELECT 10 * x.id + y.id, x.v, REPEAT(x.v, 100000) FROM t x, t y",
		"UPDATE t SET v = 'changed' WHERE id = 3",
		"SELECT SLEEP(1.1), "+markerText)
	m.exec("XA START 'x'", "INSERT INTO shop.t (id, v) VALUES (4, "+markerText+")", "XA END 'x'", "XA PREPARE 'x'")
}

// failOver leaves a transaction on the old master that no other member has received.
func (m *markedCluster) failOver() {
	old := fixture.Master(m.t, m.Cluster, m.ctx)
	db := fixture.OpenSocket(m.t, old)
	fixture.NoError(m.t, old.Pause())
	ended, result := make(chan struct{}), make(chan error, 1)
	go func() {
		defer close(ended)
		_, err := db.ExecContext(m.ctx, "INSERT INTO shop.t (id, v) VALUES (5, "+markerText+")")
		result <- err
	}()
	var states []string
	waits := fixture.AwaitBlockedCommits(m.ctx, fixture.OpenSocket(m.t, old), sqladmin.AgentUser, 1, ended, &states)
	killMaster(m.t, m.ctx, m.Cluster, old)
	if !waits {
		m.t.Errorf("the commit has not waited: its error is %v, and the sessions' states were %q", <-result, states)
	}
	fixture.NoError(m.t, old.Start())
	fixture.AwaitServing(m.t, m.Cluster)
	m.exec("XA COMMIT 'x'", "INSERT INTO shop.t (id, v) VALUES (6, "+markerText+")")
}

func (m *markedCluster) rebuild() {
	n := fixture.SomeFollower(m.t, m.Cluster)
	before := m.rebuilds(n)
	fixture.RestartWithDamage(m.t, n, fixture.OverwriteSystemTablespace)
	fixture.AwaitRebuilt(m.t, "damaged data", n, before+1)
}

// rebuilds returns the count that fixture.AwaitRebuilt waits for.
func (m *markedCluster) rebuilds(n *drill.Node) int {
	log, err := os.ReadFile(n.Log())
	fixture.NoError(m.t, err)
	return bytes.Count(log, []byte(`"node is restored"`))
}

func (m *markedCluster) repair() {
	n := fixture.SomeFollower(m.t, m.Cluster)
	fixture.ExecUnlogged(m.t, m.ctx, n, "UPDATE shop.t SET v = CONCAT(v, '!') WHERE id = 2")
	testenv.EventuallyNil(m.t, "the repair", func() error {
		_, err := fixture.AuditNow(m.t, m.Cluster, m.ctx)
		return cmp.Or(err, fixture.CheckValue(m.Cluster, n, "SELECT v FROM shop.t WHERE id = 2", marker))
	})
}

func (m *markedCluster) testRestore() {
	target := filepath.Join(m.dir(), "backups")
	fixture.NoError(m.t, os.Mkdir(target, 0o700))
	fixture.EnableBackups(m.t, m.Cluster, target).Await(m.t)
	m.exec("INSERT INTO shop.t (id, v) VALUES (7, " + markerText + ")")
	m.run("backup", "test-restore", "--wait")
}

func (m *markedCluster) upgrade() {
	if m.patch != nil {
		m.patch()
		m.run("engine", "upgrade")
	}
}

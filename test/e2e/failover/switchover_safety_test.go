package failover

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// operatorScene is a cluster whose sessions each have their own account, so that reports can be compared by name.
type operatorScene struct {
	*testing.T
	ctx              context.Context
	c                *drill.Cluster
	master, follower *drill.Node
}

func TestSwitchoverDecidesBeforeItHarms(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Nodes: 3})
	ctx := fixture.Timeout(t, 5*time.Minute)
	fixture.NoError(t, c.Exec(ctx, "CREATE DATABASE s", "CREATE TABLE s.t (id INT PRIMARY KEY, v INT)", "CREATE TABLE s.altered (id INT PRIMARY KEY)",
		"CREATE TABLE s.large (id INT PRIMARY KEY)"))
	fixture.MustRun(t, ctx, c, "config", "set", "switchover.drain", "500ms")
	run := func(name string, test func(operatorScene)) {
		t.Run(name, func(t *testing.T) {
			fixture.AwaitServing(t, c)
			master := fixture.Master(t, c, ctx)
			test(operatorScene{t, ctx, c, master, fixture.OtherNode(c, master)})
		})
	}
	t.Run("many sessions", func(t *testing.T) {
		capacityCell{sessions: 150, mix: defaultMix, fault: "switchover", load: "idle"}.run(t, c)
	})
	run("preview", operatorScene.checkPreview)
	run("long operation", operatorScene.checkLongOperation)
	run("accepted", operatorScene.checkAccepted)
}

func (s operatorScene) open(addr, user string, statements ...string) *sql.Conn {
	fixture.NoError(s.T, s.c.Exec(s.ctx, "CREATE USER "+user+" IDENTIFIED BY 'secret'", "GRANT ALL ON s.* TO "+user))
	conn, err := fixture.OpenAs(s.T, addr, user, "secret").Conn(s.ctx)
	fixture.NoError(s.T, err)
	s.Cleanup(func() { conn.Close() })
	s.exec(conn, statements...)
	return conn
}

func (s operatorScene) exec(conn *sql.Conn, statements ...string) {
	s.Helper()
	for _, text := range statements {
		if _, err := conn.ExecContext(s.ctx, text); err != nil {
			s.Fatalf("%s: %v", text, err)
		}
	}
}

// effects runs a command, and returns what its report says about each account.
func (s operatorScene) effects(args ...string) map[string]string {
	out := fixture.MustRun(s.T, s.ctx, s.c, append(args, "-o", "json")...)
	var report api.SwitchoverPreview
	fixture.NoError(s.T, json.Unmarshal([]byte(out[strings.Index(out, "{"):]), &report))
	effects := map[string]string{}
	for _, h := range report.Harmed {
		switch {
		case h.Uncertain:
			effects[h.User] = "uncertain"
		case h.Closed:
			effects[h.User] = "closed"
		default:
			effects[h.User] = "rolled back"
		}
	}
	for _, o := range report.LongOperations {
		effects[o.User] = "awaited"
	}
	return effects
}

func (s operatorScene) checkPreview() {
	const temporary = "CREATE TEMPORARY TABLE s.scratch (id INT PRIMARY KEY)"
	safe := []*sql.Conn{
		s.open(s.master.RW, "idle", "SET @a = RAND()"),
		s.open(s.follower.RW, "named", "SELECT GET_LOCK('job', 0)"),
		s.open(s.master.RO, "reader", "LOCK TABLES s.altered READ"),
	}
	s.open(s.follower.RW, "scratch", temporary)
	s.open(s.master.RW, "locker", "LOCK TABLES s.large WRITE")
	lost := s.open(s.master.RW, "lost", "BEGIN", "INSERT INTO s.t VALUES (1, ROW_COUNT())")
	tidy := s.open(s.follower.RW, "tidy", temporary)
	want := map[string]string{"scratch": "closed", "locker": "closed", "lost": "rolled back", "tidy": "closed"}
	if got := s.effects("switchover", "--dry-run"); !maps.Equal(got, want) {
		s.Errorf("preview %v, want %v", got, want)
	}
	s.exec(tidy, "DROP TEMPORARY TABLE s.scratch", "BEGIN", "INSERT INTO s.t VALUES (2, 2)")
	if got := s.effects("switchover", "--dry-run")["tidy"]; got != "uncertain" {
		s.Errorf("a transaction that can be replayed is %q", got)
	}

	fixture.MustRun(s.T, s.ctx, s.c, "config", "set", "switchover.limit", "1s")
	fixture.CheckRefused(s.T, s.c, "could be interrupted", "switchover", "--no-interrupt")
	fixture.MustRun(s.T, s.ctx, s.c, "config", "unset", "switchover.limit")
	fixture.CheckRefused(s.T, s.c, "session of scratch", "member", "restart", fmt.Sprint(s.follower.ID), "--no-interrupt")
	s.exec(lost, "DO 1")
	s.exec(tidy, "COMMIT")

	delete(want, "tidy")
	if got := s.effects("switchover"); !maps.Equal(got, want) {
		s.Errorf("report %v, want %v", got, want)
	}
	for _, conn := range append(safe, tidy) {
		s.exec(conn, "DO 1")
	}
}

const largeRows = "WITH RECURSIVE n (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 109) SELECT a.i * 110 + b.i FROM n a, n b"

// checkLongOperation lets a large write last until the switchover has shown that it waits, and that others work.
func (s operatorScene) checkLongOperation() {
	gate := s.open(s.master.RW, "gate", "SELECT GET_LOCK('gate', 0)")
	migrator := s.open(s.follower.RW, "migrator")
	batch := s.open(s.follower.RW, "batch", "BEGIN", "INSERT INTO s.large "+largeRows)
	blocked := s.background(func() error {
		_, err := batch.ExecContext(s.ctx, "DO GET_LOCK('gate', 300)")
		return err
	})
	testenv.Eventually(s.T, "the write counts as large", func() bool { return s.effects("switchover", "--dry-run")["batch"] == "awaited" })
	fixture.MustRun(s.T, s.ctx, s.c, "config", "set", "switchover.limit", "1m")
	switched := s.background(func() error {
		_, err := s.c.Run(s.ctx, "switchover", "--no-interrupt")
		return err
	})
	testenv.Eventually(s.T, "the status names the session", func() bool {
		out, _ := s.c.Run(s.ctx, "status")
		return strings.Contains(out, "of batch from")
	})
	altered := s.background(func() error {
		_, err := migrator.ExecContext(s.ctx, "ALTER TABLE s.altered ADD v INT")
		return err
	})
	s.exec(gate, "INSERT INTO s.t VALUES (3, 3)", "DO SLEEP(0.3)")
	if len(altered) > 0 {
		s.Error("new DDL has not waited")
	}
	s.exec(gate, "DO RELEASE_ALL_LOCKS()")
	fixture.NoError(s.T, <-blocked)
	s.exec(batch, "DO RELEASE_ALL_LOCKS()", "COMMIT")
	fixture.NoError(s.T, errors.Join(<-switched, <-altered))
	next := fixture.Master(s.T, s.c, s.ctx)
	if next == s.master {
		s.Error("the master is the same")
	}
	fixture.NoError(s.T, fixture.CheckValue(s.c, next, "SELECT COUNT(*) FROM s.large", "12100"))
}

// checkAccepted ends a statement that pauses before its last row, but only on the old master.
func (s operatorScene) checkAccepted() {
	batch := s.open(s.follower.RW, "ended", "TRUNCATE s.large")
	var server string
	fixture.NoError(s.T, batch.QueryRowContext(s.ctx, "SELECT @@socket").Scan(&server))
	done := s.background(func() error {
		_, err := batch.ExecContext(s.ctx, "INSERT INTO s.large SELECT i + IF(i = 12099 AND @@socket = '"+server+"', SLEEP(200), 0) FROM ("+
			largeRows+" ORDER BY 1 LIMIT 12100) AS numbers (i)")
		return err
	})
	testenv.Eventually(s.T, "the write counts as large", func() bool { return s.effects("switchover", "--dry-run")["ended"] == "awaited" })
	fixture.MustRun(s.T, s.ctx, s.c, "config", "set", "switchover.limit", "1s")
	fixture.CheckRefused(s.T, s.c, "INSERT has changed", "maintenance", "begin", fmt.Sprint(s.master.ID))
	fixture.MustRun(s.T, s.ctx, s.c, "config", "unset", "switchover.limit")
	if got := s.effects("switchover", "--accept", "long_operation"); got["ended"] != "rolled back" {
		s.Errorf("report %v", got)
	}
	fixture.NoError(s.T, <-done)
	fixture.NoError(s.T, fixture.CheckValue(s.c, fixture.Master(s.T, s.c, s.ctx), "SELECT COUNT(*) FROM s.large", "12100"))
}

func (operatorScene) background(f func() error) <-chan error {
	done := make(chan error, 1)
	go func() { done <- f() }()
	return done
}

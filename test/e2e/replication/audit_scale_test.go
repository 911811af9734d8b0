package replication

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// A consistency check must repair a table whose primary key has a descending column, and a table
// that has only a unique key. If a large table without any key differs on a member, that member
// must be rebuilt. The rebuilt member's data is then verified, which must include the table without
// a key.
func TestAuditCoversEveryTable(t *testing.T) {
	testenv.OnlyLong(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Extra: fixture.LongLease + "[audit]\nrate = 1000000\nprove_rate = 1000000\n"})
	ctx := fixture.Timeout(t, 8*time.Minute)
	err := c.Exec(ctx, "CREATE DATABASE shop", "CREATE TABLE shop.large (i INT)", "INSERT INTO shop.large "+fixture.Sequence(501),
		"CREATE TABLE shop.mixed (w INT, i INT, v INT, PRIMARY KEY (w, i DESC))", "INSERT INTO shop.mixed SELECT 1, i, 0 FROM shop.large LIMIT 5000",
		"CREATE TABLE shop.other (i INT NOT NULL UNIQUE, v INT)", "INSERT INTO shop.other SELECT i, v FROM shop.mixed")
	if err != nil {
		t.Fatal(err)
	}
	requireCleanAudit(t, c, ctx)
	m, victim := fixture.Master(t, c, ctx), fixture.SomeFollower(t, c)
	fixture.ExecUnlogged(t, ctx, victim, "UPDATE shop.mixed SET v = 1 ORDER BY i LIMIT 1", "UPDATE shop.other SET v = 1 LIMIT 1")
	fixture.RequireAudit(t, c, 2)
	fixture.ExecUnlogged(t, ctx, victim, "DELETE FROM shop.large LIMIT 1")
	if res, err := fixture.AuditNow(t, c, ctx); err != nil || res.Rows != 511_000 || len(res.Diverged) != 1 || res.Diverged[0].Failed == "" {
		t.Fatalf("got %+v, %v", res, err)
	}
	awaitAuditEvent(t, c, m, events.Diverged, victim, true)
	requireCleanAudit(t, c, ctx)
}

// If the only follower is lost during a consistency check, the event history must record the check
// as interrupted. After the check resumes, the history must record its result.
func TestInterruptedAuditIsRecorded(t *testing.T) {
	testenv.OnlyLong(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Nodes: 2, Extra: fixture.LongLease + "[audit]\nrate = 1000\n"})
	ctx := fixture.Timeout(t, 8*time.Minute)
	fixture.JoinNode(t, c, 3, "1 voter, 2 voter, 3 witness", "--role", "witness").Witness = true
	if err := c.Exec(ctx, "CREATE DATABASE shop", "CREATE TABLE shop.t (i INT PRIMARY KEY)", "INSERT INTO shop.t "+fixture.Sequence(30)); err != nil {
		t.Fatal(err)
	}
	m := fixture.Master(t, c, ctx)
	follower := fixture.OtherNode(c, m)
	failed := make(chan error, 1)
	go func() {
		_, err := c.Run(ctx, "check-consistency")
		failed <- err
	}()
	awaitHalfOfCheck(t, ctx, c)
	if err := follower.Stop(ctx); err != nil {
		t.Fatal(err)
	}
	if err := <-failed; err == nil {
		t.Fatal("the check passed without a follower")
	}
	if err := follower.Start(); err != nil {
		t.Fatal(err)
	}
	awaitEvent(t, ctx, c, func(e events.Event) bool { return e.Kind == events.AuditInterrupted && e.Reason != "" })
	awaitEvent(t, ctx, c, func(e events.Event) bool { return e.Kind == events.Audited && e.Audit.Rows == 30_000 })
}

func awaitHalfOfCheck(t *testing.T, ctx context.Context, c *drill.Cluster) {
	t.Helper()
	testenv.EventuallyNil(t, "half of the check", func() error {
		out, err := c.Run(ctx, "status", "-o", "json")
		var status api.Status
		err = errors.Join(err, json.Unmarshal([]byte(out), &status))
		if slices.ContainsFunc(status.Members, func(m api.MemberStatus) bool { return m.Audit != nil && m.Audit.Rows >= 14_000 }) {
			return nil
		}
		return errors.Join(errors.New(out), err)
	})
}

func awaitEvent(t *testing.T, ctx context.Context, c *drill.Cluster, wanted func(events.Event) bool) {
	t.Helper()
	err := drill.Eventually(ctx, func() error {
		list, err := fixture.Events(ctx, c, c.Nodes[0])
		if slices.ContainsFunc(list, wanted) {
			return nil
		}
		return errors.Join(fmt.Errorf("the event is not in %+v", list), err)
	})
	if err != nil {
		t.Fatal(err)
	}
}

// A consistency check reports its progress. After all nodes have restarted, the next master
// finishes the check.
func TestAuditResumesAfterFullRestart(t *testing.T) {
	testenv.OnlyLong(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Extra: fixture.LongLease + "[audit]\nrate = 1000\n"})
	ctx := fixture.Timeout(t, 8*time.Minute)
	if err := c.Exec(ctx, "CREATE DATABASE shop", "CREATE TABLE shop.t (i INT PRIMARY KEY)", "INSERT INTO shop.t "+fixture.Sequence(30)); err != nil {
		t.Fatal(err)
	}
	output := make(chan string, 1)
	go func() {
		out, err := c.Run(ctx, "check-consistency")
		output <- fmt.Sprint(out, err)
	}()
	awaitHalfOfCheck(t, ctx, c)
	for _, n := range c.Nodes {
		if err := n.KillAll(); err != nil {
			t.Fatal(err)
		}
	}
	if out := <-output; !strings.Contains(out, "comparing shop.t: ") {
		t.Errorf("no progress in %s", out)
	}
	for _, n := range c.Nodes {
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
	}
	awaitEvent(t, ctx, c, func(e events.Event) bool { return e.Kind == events.Audited && e.Audit.Rows == 30_000 })
	log, err := os.ReadFile(fixture.Master(t, c, ctx).Log())
	if err != nil || !strings.Contains(string(log), "audit resumed") {
		t.Errorf("the check was not resumed: %v", err)
	}
}

// A new member's data is verified against the other members' data. If the new member is killed
// meanwhile, the verification must resume where it stopped.
func TestVerificationOfNewMemberResumesAfterKill(t *testing.T) {
	testenv.OnlyLong(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Nodes: 1, Extra: fixture.LongLease + "[audit]\nprove_rate = 1000\n"})
	ctx := fixture.Timeout(t, 8*time.Minute)
	err := c.Exec(ctx, "CREATE DATABASE shop", "CREATE TABLE shop.t (i INT PRIMARY KEY)", "INSERT INTO shop.t "+fixture.Sequence(24))
	if err != nil {
		t.Fatal(err)
	}
	n := fixture.StartJoin(t, c, 2)
	testenv.EventuallyNil(t, "half of the verification", func() error {
		m, err := n.Self(ctx)
		if err == nil && (m.Rebuild == nil || m.Rebuild.Rows < 12_000) {
			err = fmt.Errorf("it is %s: %+v", m.State, m.Rebuild)
		}
		return err
	})
	if err := errors.Join(n.KillAll(), n.Start()); err != nil {
		t.Fatal(err)
	}
	fixture.AwaitMembers(t, c, "1 voter, 2 voter")
	log, err := os.ReadFile(n.Log())
	if err != nil || !strings.Contains(string(log), "verification resumed") || !strings.Contains(string(log), "its 24000 rows match") {
		t.Errorf("the verification was not resumed: %v\n%s", err, n.LogTail())
	}
}

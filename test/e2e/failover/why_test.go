package failover

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// TestWhyCommandExplainsFailovers checks the failover reports of 'phxsql why' in three cases: a
// switchover, a kill of the master's mysqld, and a master that is partitioned and killed with an
// unreplicated transaction. Every node must report the correct cause, and the rolled-back
// transaction must be saved to a file.
func TestWhyCommandExplainsFailovers(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Namespaces: true, Extra: fixture.LongLease})
	ctx := fixture.Timeout(t, 6*time.Minute)
	if err := c.Exec(ctx, "CREATE DATABASE why", "CREATE TABLE why.a (id INT PRIMARY KEY)", "INSERT INTO why.a VALUES (1)"); err != nil {
		t.Fatal(err)
	}
	old := fixture.Master(t, c, ctx)
	if _, err := c.Run(ctx, "switchover"); err != nil {
		t.Fatal(err)
	}
	awaitFailoverReport(t, c, old, func(a events.FailoverReport) error {
		if a.Cause != events.CauseSwitchover || a.Reporter != a.Old {
			return fmt.Errorf("the reported cause is %s by node %d", a.Cause, a.Reporter)
		}
		return nil
	})

	old = fixture.Master(t, c, ctx)
	if err := old.KillServer(); err != nil {
		t.Fatal(err)
	}
	if err := drill.Eventually(ctx, func() error { return c.MasterBesides(ctx, old) }); err != nil {
		t.Fatal(err)
	}
	awaitFailoverReport(t, c, old, func(a events.FailoverReport) error {
		if a.Cause != events.CauseServerDied || !strings.Contains(a.Reason, "signal: killed") {
			return fmt.Errorf("the reported cause is %s: %s", a.Cause, a.Reason)
		}
		return nil
	})
	if err := c.WaitHealthy(ctx); err != nil {
		t.Fatal(err)
	}

	old = fixture.KillWithPendingCommit(t, c, "INSERT INTO why.a VALUES (17042)")
	if err := drill.Eventually(ctx, func() error { return c.MasterBesides(ctx, old) }); err != nil {
		t.Fatal(err)
	}
	if err := c.Exec(ctx, "INSERT INTO why.a VALUES (2)"); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(old.Rejoin(), old.Start()); err != nil {
		t.Fatal(err)
	}
	if err := c.WaitHealthy(ctx); err != nil {
		t.Fatal(err)
	}
	a := awaitFailoverReport(t, c, old, func(a events.FailoverReport) error {
		switch {
		case a.Cause != events.CauseAgentDied || a.Reporter != a.Old || a.Observed == "":
			return fmt.Errorf("the reported cause is %s by node %d; seen: %q", a.Cause, a.Reporter, a.Observed)
		case a.FirstCommit <= 0:
			return errors.New("the first commit is not reported")
		case len(a.Rollbacks) != 1 || a.Rollbacks[0].Discard.Count != 1 || !a.Rollbacks[0].Clean:
			return fmt.Errorf("the rollbacks are %+v", a.Rollbacks)
		}
		return nil
	})
	phases := map[string]bool{}
	for _, p := range a.Phases {
		phases[p.Name] = true
	}
	for _, want := range []string{"detected", "elected", "epoch_chosen", "applied", "gate_open"} {
		if !phases[want] {
			t.Errorf("phase %s is not reported: %v", want, a.Phases)
		}
	}
	readEvidence(t, a.Rollbacks[0].Discard.Evidence)
	if text, err := c.Run(ctx, "why", "--limit", "1"); err != nil {
		t.Fatal(err)
	} else {
		t.Logf("\n%s", text)
	}
	t.Run("status during the lease", func(t *testing.T) { statusAfterKill(t, c) })
	t.Run("read-only port", func(t *testing.T) { readPortUnderFaults(t, c) }) // reuses the cluster
}

// statusAfterKill kills the master, and polls the status of another member until there is a new
// master. During the outage, the status must never name the killed node as the newly elected
// leader. It must also report that the outage began at the time of the kill.
func statusAfterKill(t *testing.T, c *drill.Cluster) {
	ctx := fixture.Timeout(t, 3*time.Minute)
	old := fixture.Master(t, c, ctx)
	other := c.Nodes[old.ID%len(c.Nodes)]
	if err := old.KillAll(); err != nil {
		t.Fatal(err)
	}
	var during []api.Status
	err := drill.Eventually(ctx, func() error {
		var st api.Status
		text, err := c.Run(ctx, "status", "-o", "json", "--addr", other.Admin)
		if bad := json.NewDecoder(strings.NewReader(text)).Decode(&st); bad != nil {
			return errors.Join(err, bad)
		}
		if st.Outage != nil {
			during = append(during, st)
		}
		return c.MasterBesides(ctx, old)
	})
	if err = errors.Join(err, old.Start(), c.WaitHealthy(ctx)); err != nil {
		t.Fatal(err)
	}
	t.Logf("%d responses have shown the outage", len(during)) // a slow poll can miss it
	for _, st := range during {
		dead, lasted := st.Members[old.ID-1], time.Duration(*st.Outage.Seconds)
		t.Logf("outage of %v, last seen %v ago: %s", lasted, time.Duration(dead.Heard), st.Problems[0].Hint)
		if st.Outage.Leader == dead.ID || strings.Contains(st.Problems[0].Hint, dead.Name+" was elected") {
			t.Errorf("the killed master is reported as elected: %s", st.Problems[0].Hint)
		}
		// The reported outage must start at most one second after the old master was last seen,
		// because members announce their status every second. This applies only while the queried
		// member still considers the old master the lease holder. Later, the reported start depends
		// on when that member noticed that the lease had expired.
		if st.Members[other.ID-1].Lease.Holder == dead.ID && lasted < time.Duration(dead.Heard)-time.Second-10*time.Millisecond {
			t.Errorf("an outage of %v, but the master was last seen %v ago", lasted, time.Duration(dead.Heard))
		}
	}
	t.Logf("reported afterward: %v", awaitFailoverReport(t, c, old, func(events.FailoverReport) error { return nil }).Took)
}

// awaitFailoverReport waits until every node reports the failover from the old master, and the
// given check accepts each report. It returns the last node's report.
func awaitFailoverReport(t *testing.T, c *drill.Cluster, old *drill.Node, want func(events.FailoverReport) error) events.FailoverReport {
	t.Helper()
	ctx := fixture.Timeout(t, 3*time.Minute)
	var found events.FailoverReport
	for _, n := range c.Nodes {
		err := drill.Eventually(ctx, func() error {
			text, err := c.Run(ctx, "why", "-o", "json", "--addr", n.Admin)
			if err != nil {
				return err
			}
			var res api.WhyResult
			if err := json.Unmarshal([]byte(text), &res); err != nil {
				return err
			}
			for _, v := range slices.Backward(res.Failovers) {
				if v.Old == paxos.NodeID(old.ID) {
					found = v
					return want(found)
				}
			}
			return fmt.Errorf("no report of a failover from node %d", old.ID)
		})
		if err != nil {
			text, _ := c.Run(context.WithoutCancel(ctx), "why", "--addr", n.Admin)
			t.Fatalf("node %d: %v\n%s", n.ID, err, text)
		}
	}
	return found
}

// readEvidence uses mysqlbinlog to read the file in which a node saved a rolled-back transaction.
func readEvidence(t *testing.T, dir string) {
	t.Helper()
	out, err := fixture.Engine.Command(t.Context(), "mysqlbinlog", "--verbose", "--base64-output=decode-rows", filepath.Join(dir, "tail.binlog")).Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		t.Fatalf("read evidence: %v: %s", err, exit.Stderr)
	}
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(out), "17042") {
		t.Errorf("the rolled-back row is not in the evidence:\n%s", out)
	}
}

package membership

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// TestCloneOfCorruptMemberIsRepaired changes a row on a follower, bypassing its agent, and lets a
// new node clone that follower. Before the new node serves reads, it must be compared with the
// master, and the row must be repaired. A consistency check follows immediately, and must repair
// the donor too.
func TestCloneOfCorruptMemberIsRepaired(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Extra: fixture.SmallLog})
	ctx := fixture.Timeout(t, 4*time.Minute)
	w := fixture.Load(t, c)
	fixture.FillAndPurgeLog(t, c, 8)
	if err := c.Exec(ctx, "CREATE DATABASE shop", "CREATE TABLE shop.items (id INT PRIMARY KEY, v INT)",
		"INSERT INTO shop.items VALUES (1, 1), (2, 2), (3, 3)"); err != nil {
		t.Fatal(err)
	}
	m := fixture.Master(t, c, ctx)
	recipient := fixture.OtherNode(c, m)
	donor := fixture.OtherNode(c, m, recipient)
	if err := drill.Eventually(ctx, func() error { return fixture.CheckValue(c, donor, "SELECT v FROM shop.items WHERE id = 2", "2") }); err != nil {
		t.Fatal(err)
	}
	fixture.ExecUnlogged(t, ctx, donor, "UPDATE shop.items SET v = 20 WHERE id = 2")
	shown := watchReads(t, c, recipient)
	for try := 1; ; try++ {
		fixture.WipeData(t, recipient)
		fixture.AwaitRebuilt(t, "data of a damaged member", recipient, try)
		// Retry if the node cloned the master instead of the corrupt follower. That happens on a
		// very busy machine, when the follower does not respond in time.
		if b, err := os.ReadFile(recipient.Log()); (err == nil && strings.Contains(string(b), "rows copied from the master")) || try == 3 {
			break
		}
	}
	if n := shown(); n > 0 {
		t.Errorf("the damaged row was shown %d times", n)
	}
	awaitLogLine(t, recipient, "rows copied from the master", "shop.items")
	awaitLogLine(t, donor, "rows copied from the master", "shop.items")
	fixture.VerifyWorkload(t, c, w)
	for _, n := range c.Nodes {
		if err := fixture.CheckValue(c, n, "SELECT v FROM shop.items WHERE id = 2", "2"); err != nil {
			t.Error(err)
		}
	}
}

// awaitLogLine waits until a node's log file has a line that contains all the given words.
func awaitLogLine(t *testing.T, n *drill.Node, words ...string) {
	t.Helper()
	missing := func(line string) bool {
		return slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(line, w) })
	}
	err := drill.Eventually(fixture.Timeout(t, 2*time.Minute), func() error {
		b, err := os.ReadFile(n.Log())
		if err != nil {
			return err
		}
		for line := range strings.Lines(string(b)) {
			if !missing(line) {
				return nil
			}
		}
		return fmt.Errorf("node %d never logged %q", n.ID, words)
	})
	if err != nil {
		t.Error(err)
	}
}

// watchReads reads continuously from a node until the returned function is called. That function
// returns how often the corrupt row was seen.
func watchReads(t *testing.T, c *drill.Cluster, n *drill.Node) func() int {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	seen := make(chan int, 1)
	go func() {
		count := 0
		for ctx.Err() == nil {
			if fixture.CheckValue(c, n, "SELECT v FROM shop.items WHERE id = 2", "20") == nil {
				count++
			}
			select {
			case <-ctx.Done():
			case <-time.After(10 * time.Millisecond):
			}
		}
		seen <- count
	}()
	t.Cleanup(cancel)
	return func() int { cancel(); return <-seen }
}

// TestUnverifiedCloneServesNoReadsWhileMasterIsDown uses a master, one follower and a witness. The
// follower clones the master, and the master is killed before the cloned rows have been compared
// with its own. The follower and the witness form a quorum, but the follower must serve no reads,
// and must report why. When the killed node returns, it becomes the master again, and the
// comparison completes.
func TestUnverifiedCloneServesNoReadsWhileMasterIsDown(t *testing.T) {
	testenv.OnlyLong(t)
	c := fixture.Start(t, drill.Options{Nodes: 2, Extra: fixture.SmallLog + "[audit]\nprove_rate = 100\n"}) // verification takes about 40 seconds
	ctx := fixture.Timeout(t, 6*time.Minute)
	w := fixture.Load(t, c)
	fixture.FillAndPurgeLog(t, c, 8)
	w.Stop()
	if err := c.Exec(ctx, "CREATE DATABASE shop", "CREATE TABLE shop.items (id INT PRIMARY KEY, v INT)",
		"INSERT INTO shop.items WITH RECURSIVE n AS (SELECT 1 AS i UNION ALL SELECT i + 1 FROM n WHERE i < 900) SELECT i, i FROM n",
		"INSERT INTO shop.items SELECT id + 1000, v FROM shop.items", "INSERT INTO shop.items SELECT id + 2000, v FROM shop.items"); err != nil {
		t.Fatal(err)
	}
	witness := fixture.JoinNode(t, c, 3, "1 voter, 2 voter, 3 witness", "--role", "witness")
	witness.Witness = true
	fixture.AwaitServing(t, c)
	m := fixture.Master(t, c, ctx)
	recipient := fixture.OtherNode(c, m, witness)
	fixture.WipeData(t, recipient)
	expectState(t, recipient, api.StateVerifying)
	if err := fixture.CheckValue(c, recipient, "SELECT 1", "1"); err == nil {
		t.Error("the node serves unverified data")
	}
	if err := m.KillAll(); err != nil {
		t.Fatal(err)
	}
	statusReports(t, c, ctx, recipient, "no running member is promoted", "has not been verified")
	self, err := recipient.Self(ctx)
	if err != nil || !hasProblem(self, "unproved") {
		t.Errorf("the node does not report unverified data: %+v, %v", self.Problems, err)
	}
	if err := m.Start(); err != nil {
		t.Fatal(err)
	}
	expectState(t, m, api.StateMaster)
	fixture.AwaitRebuilt(t, "compared after the master came back", recipient, 1)
	if err := errors.Join(c.WaitHealthy(ctx), c.Compare(ctx)); err != nil {
		t.Error(err)
	}
}

func hasProblem(m api.MemberStatus, name string) bool {
	for _, p := range m.Problems {
		if p.Name == name {
			return true
		}
	}
	return false
}

func expectState(t *testing.T, n *drill.Node, want api.State) {
	t.Helper()
	err := drill.Eventually(fixture.Timeout(t, 2*time.Minute), func() error {
		m, err := n.Self(context.Background())
		if err == nil && m.State != want {
			err = fmt.Errorf("node %d is %s, want %s: %+v", n.ID, m.State, want, m.Problems)
		}
		return err
	})
	if err != nil {
		t.Fatalf("%v\n%s", err, n.LogTail())
	}
}

// TestNewNodeChoosesFasterWayToCatchUp adds two nodes to a cluster that has purged nothing from
// its log. One node is configured with a low estimated replay rate, and must clone a member. The
// other node has a high rate, and must replay the log. Both nodes must end up with the same data.
func TestNewNodeChoosesFasterWayToCatchUp(t *testing.T) {
	testenv.OnlyLong(t)
	c := fixture.Start(t, drill.Options{Nodes: 1, Extra: "[copy]\nreplay_rate = \"16KiB\"\n"})
	ctx := fixture.Timeout(t, 5*time.Minute)
	w := fixture.Load(t, c)
	if err := c.Exec(ctx, "CREATE DATABASE fill", "CREATE TABLE fill.t (id INT AUTO_INCREMENT PRIMARY KEY, b LONGBLOB)"); err != nil {
		t.Fatal(err)
	}
	writeMegabytes(t, c, 12)
	slow := fixture.JoinNode(t, c, 2, voters(1, 2))
	checkCloned(t, slow)
	awaitLogLine(t, slow, "choosing between log and clone", "state=copy")

	quick, err := c.Add(3)
	if err != nil {
		t.Fatal(err)
	}
	b, err := os.ReadFile(quick.Config())
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(quick.Config(), []byte(strings.ReplaceAll(string(b), `"16KiB"`, `"100MiB"`)), 0o600); err != nil {
		t.Fatal(err)
	}
	token, err := c.Run(ctx, "token", "create")
	if err != nil {
		t.Fatal(err)
	}
	if err := quick.Join(token); err != nil {
		t.Fatal(err)
	}
	fixture.AwaitMembers(t, c, voters(1, 2, 3))
	awaitLogLine(t, quick, "choosing between log and clone", "state=log")
	awaitLogLine(t, quick, "is a voter of cluster") // the join command prints this line
	if b, err := os.ReadFile(quick.Log()); err != nil || strings.Contains(string(b), "clone started") {
		t.Errorf("the node cloned although replaying the log is faster: %v", err)
	}
	fixture.VerifyWorkload(t, c, w)
}

package membership

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// copyToOtherHosts copies the disks of stopped nodes to other hosts. It returns new nodes that use
// those copies and list each other as members.
func copyToOtherHosts(t *testing.T, nodes []*autoNode, hosts []string, offset byte) ([]*autoNode, []string) {
	var others, pairs []string
	for _, h := range hosts {
		ip := net.ParseIP(h).To4()
		ip[3] ^= offset
		others, pairs = append(others, ip.String()), append(pairs, h, ip.String())
	}
	rename := strings.NewReplacer(pairs...).Replace
	var copies []*autoNode
	for _, n := range nodes {
		c := &autoNode{t: t, dir: fmt.Sprintf("%s-%d", n.dir, offset), rw: rename(n.rw), adminAt: rename(n.adminAt)}
		for _, variable := range n.env {
			c.env = append(c.env, rename(variable))
		}
		c.env = append(c.env, "PHXSQL_NODE_DATA_DIR="+c.dir)
		if out, err := exec.Command("cp", "-a", "--sparse=always", n.dir, c.dir).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		t.Cleanup(c.kill)
		copies = append(copies, c)
	}
	return copies, others
}

func stopNodes(t *testing.T, nodes []*autoNode) {
	for _, n := range nodes {
		fixture.NoError(t, n.process.Signal(os.Interrupt))
	}
	for _, n := range nodes {
		<-n.process.Exited()
	}
}

func startNodes(nodes []*autoNode) {
	for _, n := range nodes {
		n.start()
	}
}

// requireOutput runs a command and checks that its output contains the given text. The command's
// exit status is ignored.
func (n *autoNode) requireOutput(text string, args ...string) {
	n.t.Helper()
	if out, _ := n.run(args...); !strings.Contains(string(out), text) {
		n.t.Fatalf("%v: want %q, got %s", args, text, out)
	}
}

func (n *autoNode) awaitStatus(text string) {
	n.t.Helper()
	testenv.EventuallyNil(n.t, text, func() error {
		if out, _ := n.run("status", "-o", "json"); !strings.Contains(string(out), text) {
			return fmt.Errorf("status: %s", out)
		}
		return nil
	})
}

func TestClusterIsForkedOrMovedFromDiskCopies(t *testing.T) {
	testenv.OnlyLong(t)
	fixture.Parallel(t)
	nodes, hosts := autoNodes(t)
	target := filepath.Join(filepath.Dir(nodes[0].dir), "backups")
	fixture.NoError(t, os.Mkdir(target, 0o750))
	for _, n := range nodes {
		n.env = append(n.env, "PHXSQL_BACKUP_TARGET="+target, "PHXSQL_BACKUP_PUBLIC_KEY=none")
		n.startBlank()
	}
	original := awaitVoters(t, nodes, 1, 2, 3)
	nodes[0].query("CREATE DATABASE d; CREATE TABLE d.t (id INT PRIMARY KEY); INSERT INTO d.t VALUES (1); SELECT 1")
	nodes[0].awaitStatus(target) // wait until a member has begun to write backups
	for _, args := range [][]string{{"member", "set", strings.Join(hosts, ",")}, {"backup", "now"}} {
		_, err := nodes[0].run(args...)
		fixture.NoError(t, err)
	}
	stopNodes(t, nodes)
	nodes[0].requireOutput("--accept same_host", "fork", "--cluster", original)
	copies, _ := copyToOtherHosts(t, nodes, hosts, 0x40)
	copies[0].requireOutput("node.data_dir: belongs to the member at", "config", "check", "")
	startNodes(nodes)
	awaitVoters(t, nodes, 1, 2, 3)

	// Nodes must refuse to start on the copied disks until 'phxsql fork' has turned the copies into
	// a separate cluster. The fork must not affect the original cluster or its backups.
	for i, c := range copies {
		c.requireOutput("phxsql fork --cluster "+original, "server")
		c.requireOutput("is still up", "member", "move", "--former-host", hosts[i])
		c.requireOutput("not OTHER", "fork", "--cluster", "OTHER")
		for range 2 {
			_, err := c.run("fork", "--cluster", original)
			fixture.NoError(t, err)
		}
		c.start()
	}
	for _, c := range copies {
		c.await("/readyz", `"ok":true`)
	}
	copies[0].awaitStatus("backup_target_refused")
	if copies[2].query("INSERT INTO d.t VALUES (2); SELECT COUNT(*) FROM d.t") != 2 || nodes[2].query("SELECT COUNT(*) FROM d.t") != 1 {
		t.Fatal("the fork lacks the original's row, or has written to the original")
	}
	awaitVoters(t, nodes, 1, 2, 3)
	stopNodes(t, copies)
	store, err := archive.Open(target, archive.Options{})
	fixture.NoError(t, err)
	if clusters, err := archive.Clusters(t.Context(), store); err != nil || !slices.Equal(clusters, []string{original}) {
		t.Fatalf("the target holds backups of %v: %v", clusters, err)
	}
	for _, c := range copies {
		c.requireOutput("Nothing was changed", "fork", "--cluster", original)
		fixture.NoError(t, os.RemoveAll(c.dir))
	}

	// Move all members to new hosts at once. The cluster must keep its identity.
	stopNodes(t, nodes)
	moved, newHosts := copyToOtherHosts(t, nodes, hosts, 0x80)
	for i, n := range moved {
		n.requireOutput("is now at", "member", "move", "--former-host", hosts[i])
		n.requireOutput("Nothing was changed", "member", "move", "--former-host", hosts[i])
		n.start()
	}
	if awaitVoters(t, moved, 1, 2, 3) != original || moved[1].query("SELECT COUNT(*) FROM d.t") != 1 {
		t.Fatal("the cluster has changed")
	}

	// Test that the loss of disks does not create a new, empty cluster. First, one host loses its
	// disk while its bootstrap member list names only itself; it must get the existing data back.
	// Then the host starts with an empty disk while the other hosts are down; it must refuse to
	// create a cluster.
	stopNodes(t, moved[:1])
	moved[0].env = append(moved[0].env, "PHXSQL_BOOTSTRAP_MEMBERS="+newHosts[0], "PHXSQL_BACKUP_TARGET=", "PHXSQL_BACKUP_PUBLIC_KEY=")
	moved[0].start()
	moved[0].awaitStatus("outdated_member_list")
	stopNodes(t, moved[:1])
	traces, err := filepath.Glob(filepath.Join(filepath.Dir(target), "secret."+newHosts[0]+".*"))
	fixture.NoError(t, err)
	fixture.NoError(t, os.Remove(traces[0]))
	moved[0].startBlank()
	moved[0].await("/readyz", `"ok":true`)
	moved[0].awaitStatus("outdated_member_list")
	if moved[0].query("SELECT COUNT(*) FROM d.t") != 1 {
		t.Fatal("the row is missing")
	}
	stopNodes(t, moved)
	fixture.NoError(t, os.RemoveAll(moved[0].dir))
	moved[0].start()
	moved[0].await("/readyz", "creation_refused")
}

// A member must be fenced (refused by the other members, and stopped) if its replicated log
// conflicts with theirs. To cause a conflict, the test commits a row on nodes 1 and 2, stops node
// 1, and reverts the disk of node 2 to an earlier snapshot. Node 3 was down, so it cannot detect
// the reversion. Nodes 2 and 3 then commit a different row. When node 1 returns with the original
// row, it must be fenced.
func TestMemberWithConflictingHistoryIsFenced(t *testing.T) {
	testenv.OnlyLong(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Nodes: 3})
	ctx := fixture.Timeout(t, 10*time.Minute)
	fixture.NoError(t, c.Exec(ctx, "CREATE DATABASE d", "CREATE TABLE d.t (id INT PRIMARY KEY)"))
	first := c.Nodes[0]
	reverted := c.Nodes[1]
	lagging := c.Nodes[2]
	fixture.NoError(t, lagging.KillAll())
	snapshot := reverted.Dir() + ".snapshot"
	fixture.NoError(t, drill.SaveDisk(ctx, reverted, snapshot))
	fixture.NoError(t, reverted.Start())
	fixture.NoError(t, drill.Eventually(ctx, func() error { return c.Exec(ctx, "REPLACE INTO d.t VALUES (1)") }))
	fixture.NoError(t, first.Stop(ctx))
	fixture.NoError(t, drill.RevertDisk(ctx, reverted, snapshot))
	fixture.NoError(t, reverted.Start())
	fixture.NoError(t, lagging.Start())
	fixture.NoError(t, drill.Eventually(ctx, func() error { return c.Exec(ctx, "REPLACE INTO d.t VALUES (2)") }))

	unaware := first.Dir() + ".snapshot"
	fixture.NoError(t, drill.SaveDisk(ctx, first, unaware))
	for round := range 3 {
		// In the second round, revert the node's disk, so that the node loses its record of being
		// fenced. The other members now refuse its connections, so the node cannot compare logs
		// with them. It must nevertheless learn that it is fenced, and stop.
		if round == 1 {
			fixture.NoError(t, drill.RevertDisk(ctx, first, unaware))
		}
		fixture.NoError(t, first.Start())
		testenv.Eventually(t, "the node to stop", func() bool { return !first.Running() })
		if tail := first.LogTail(); !strings.Contains(tail, "this node is fenced") {
			t.Fatal(tail)
		}
	}
	fixture.NoError(t, c.Exec(ctx, "REPLACE INTO d.t VALUES (3)"))
	out, err := c.Run(ctx, "status", "-o", "json")
	fixture.NoError(t, err)
	var st api.Status
	fixture.NoError(t, json.Unmarshal([]byte(out), &st))
	if !slices.ContainsFunc(st.Members[2].Problems, func(p api.Problem) bool { return p.Name == "history_conflict" }) {
		t.Fatal(out)
	}

	// The fenced member has data that conflicts with the cluster's. 'phxsql fork' must be able to
	// start a separate cluster from that data.
	fixture.NoError(t, reverted.KillAll())
	fixture.NoError(t, lagging.KillAll())
	if out, err := exec.Command(fixture.Program, "fork", "--config", first.Config(),
		"--cluster", st.Cluster, "--accept", "same_host").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	fixture.NoError(t, first.Start())
	db, err := c.Open(first.RW, "")
	fixture.NoError(t, err)
	defer db.Close()
	var ids string
	fixture.NoError(t, drill.Eventually(ctx, func() error { return db.QueryRowContext(ctx, "SELECT GROUP_CONCAT(id) FROM d.t").Scan(&ids) }))
	if ids != "1" {
		t.Fatalf("the fenced member has the rows %s", ids)
	}
}

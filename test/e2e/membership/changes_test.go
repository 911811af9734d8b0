package membership

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// checkCloned checks that a node has cloned another member.
func checkCloned(t *testing.T, n *drill.Node) {
	t.Helper()
	b, err := os.ReadFile(n.Log())
	if err != nil || !strings.Contains(string(b), "clone complete") || !strings.Contains(string(b), "node is restored") {
		t.Errorf("node %d was not cloned: %v\n%s", n.ID, err, b)
	}
}

// TestMembershipChangesUnderLoad changes the membership under load. The cluster grows from one node
// to three, replaces a member whose machine has died, and removes the current master. The cluster
// must then reject connections from the removed node.
func TestMembershipChangesUnderLoad(t *testing.T) {
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Nodes: 1, Extra: fixture.SmallLog})
	w := fixture.Load(t, c)
	ctx := fixture.Timeout(t, 5*time.Minute)
	fixture.FillAndPurgeLog(t, c, 8)
	// Force new nodes to get their data by cloning. The log on disk is already purged, but the node
	// still caches the entries in memory, so restart the node.
	if err := w.AtFullSpeed(ctx, c.Nodes[0].KillAll); err != nil {
		t.Fatal(err)
	}
	if err := c.Nodes[0].Start(); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Master(ctx); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	checkCloned(t, fixture.JoinNode(t, c, 2, "1 voter, 2 voter"))
	dead := fixture.JoinNode(t, c, 3, "1 voter, 2 voter, 3 voter")
	fixture.AwaitServing(t, c)
	t.Logf("longest time without an acknowledgement while growing: %v", w.Pause(began))

	if err := c.Forget(dead); err != nil { // the dead node's disk is lost too
		t.Fatal(err)
	}
	if err := os.RemoveAll(dead.Dir()); err != nil {
		t.Fatal(err)
	}
	out, err := c.Run(ctx, "member", "remove", "2")
	if err == nil || !strings.Contains(err.Error(), "--accept quorum_loss") {
		t.Errorf("a removal that loses the quorum was not refused: %s %v", out, err)
	}
	replaceAtSameAddress(t, c, dead)
	fixture.AwaitServing(t, c)

	// The first workload writes only through node 1, which may be the master that is removed next.
	// Continue with a workload that writes through every node.
	first := w
	first.Stop()
	w = fixture.Load(t, c)
	master := fixture.Master(t, c, ctx)
	if out, err := c.Run(ctx, "member", "remove", fmt.Sprint(master.ID)); err != nil {
		t.Fatal(out, err)
	}
	if err := w.AtFullSpeed(ctx, master.KillAll); err != nil {
		t.Fatal(err)
	}
	fixture.NoError(t, w.WaitAck(ctx, time.Now()))
	checkFormerMemberRejected(t, c, master)
	if err := c.Forget(master); err != nil {
		t.Fatal(err)
	}
	var left []string
	for _, n := range c.Nodes {
		left = append(left, fmt.Sprintf("%d voter", n.ID))
	}
	fixture.AwaitMembers(t, c, strings.Join(left, ", "))
	checkJoinRequiresToken(t, c, 5, strings.Join(left, ", ")+", 5 witness")
	fixture.VerifyWorkload(t, c, w)
	fixture.NoError(t, first.Verify(fixture.Timeout(t, time.Minute)))
}

// replaceAtSameAddress starts a new node at the address of a dead member. A plain 'phxsql join'
// must be refused immediately, and must not use up the join token. With --replace, the new node
// must then take the dead member's place.
func replaceAtSameAddress(t *testing.T, c *drill.Cluster, dead *drill.Node) {
	t.Helper()
	ctx := fixture.Timeout(t, 2*time.Minute)
	token, err := c.Run(ctx, "token", "create")
	if err != nil {
		t.Fatal(err)
	}
	n, err := c.Add(4)
	if err != nil {
		t.Fatal(err)
	}
	if err := drill.TakeAddress(n, dead); err != nil {
		t.Fatal(err)
	}
	if err := n.Join(token); err != nil {
		t.Fatal(err)
	}
	err = drill.Eventually(ctx, func() error {
		if n.Running() || !strings.Contains(n.LogTail(), "member 3 has the address") {
			return fmt.Errorf("node 4 was not refused: %s", n.LogTail())
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := n.Join(token, "--replace", "3"); err != nil {
		t.Fatal(err)
	}
	fixture.AwaitMembers(t, c, "1 voter, 2 voter, 4 voter")
	checkCloned(t, n)
}

// accessTokens checks that an admin API token grants the permissions of its role on any member,
// until it is revoked.
func accessTokens(t *testing.T, c *drill.Cluster) {
	t.Helper()
	ctx := fixture.Timeout(t, 2*time.Minute)
	file := filepath.Join(t.TempDir(), "token")
	var made api.TokenResult
	err := drill.Eventually(ctx, func() error {
		out, err := c.Run(ctx, "token", "create", "--role", "viewer", "-o", "json", "--addr", c.Nodes[0].Admin)
		if err != nil {
			return err
		}
		return json.Unmarshal([]byte(out), &made)
	})
	if err == nil {
		err = os.WriteFile(file, []byte(made.Token), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	refused := func(want string, args ...string) error {
		out, err := c.Run(ctx, append(args, "--token-file", file, "--addr", c.Nodes[1].Admin)...)
		if (err == nil && want != "") || (err != nil && (want == "" || !strings.Contains(err.Error(), want))) {
			return fmt.Errorf("%v with a token: %s, %w; want %q", args, out, err, want)
		}
		return nil
	}
	for _, step := range []struct {
		want string
		args []string
	}{
		{"", []string{"status"}}, // succeeds once the token has been replicated to the node
		{"requires the role operator", []string{"switchover"}},
	} {
		if err := drill.Eventually(ctx, func() error { return refused(step.want, step.args...) }); err != nil {
			t.Fatal(err)
		}
	}
	err = drill.Eventually(ctx, func() error {
		if _, err := c.Run(ctx, "token", "revoke", made.ID, "--addr", c.Nodes[1].Admin); err != nil {
			return err
		}
		return refused("is revoked", "status")
	})
	if err != nil {
		t.Fatal(err)
	}
}

// joinTokens checks that join tokens are cluster-wide: any member can list and revoke the tokens
// that another member created. The listing must not reveal the tokens' secret values.
func joinTokens(t *testing.T, c *drill.Cluster) {
	t.Helper()
	ctx := fixture.Timeout(t, 2*time.Minute)
	ask := func(n *drill.Node, res any, args ...string) (string, error) {
		out, err := c.Run(ctx, append(args, "-o", "json", "--addr", n.Admin)...)
		if err != nil {
			return "", err
		}
		return out, json.Unmarshal([]byte(out), res)
	}
	eventually := func(f func() error) { // leadership may move on a busy machine
		t.Helper()
		if err := drill.Eventually(ctx, f); err != nil {
			t.Fatal(err)
		}
	}
	var made api.TokenResult
	eventually(func() error {
		_, err := ask(c.Nodes[0], &made, "token", "create", "--role", "learner")
		return err
	})
	eventually(func() error { // retry until the second node has applied the log entry that creates the token
		var list api.TokenList
		out, err := ask(c.Nodes[1], &list, "token", "list")
		if err != nil {
			return err
		}
		if strings.Contains(out, made.Token) {
			t.Errorf("the list reveals a token: %s", out)
		}
		used := slices.ContainsFunc(list.Tokens, func(k api.TokenInfo) bool { return k.State == api.TokenUsed })
		valid := slices.ContainsFunc(list.Tokens, func(k api.TokenInfo) bool {
			return k.ID == made.ID && k.State == api.TokenValid && k.Role == "learner"
		})
		if !used || !valid {
			return fmt.Errorf("%s was created, but the tokens are %s", made.ID, out)
		}
		return nil
	})
	eventually(func() error {
		var info api.TokenInfo
		out, err := ask(c.Nodes[1], &info, "token", "revoke", made.ID)
		if err == nil && info.State != api.TokenRevoked {
			err = fmt.Errorf("revoked: %s", out)
		}
		return err
	})
	n, err := c.Add(9)
	if err != nil {
		t.Fatal(err)
	}
	eventually(func() error {
		b, _ := os.ReadFile(n.Log()) // the log does not exist before the first start
		switch {
		case strings.Contains(string(b), "the token was rejected: it was revoked"):
			return nil
		case n.Running():
			return errors.New("node 9 is still trying to join")
		}
		return errors.Join(fmt.Errorf("log of node 9: %s", b), n.Join(made.Token))
	})
	if err := c.Forget(n); err != nil {
		t.Fatal(err)
	}
}

// TestTwoDataNodesAndWitness checks that two data nodes and a witness survive the loss of each node
// in turn: the master, the witness, and the other data node, which is the master by then. It reuses
// the cluster to test tokens, pausing failover, and the recovery from a permanent loss of the
// quorum.
func TestTwoDataNodesAndWitness(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Nodes: 2})
	w := fixture.Load(t, c)
	ctx := fixture.Timeout(t, 3*time.Minute)
	witness := fixture.JoinNode(t, c, 3, "1 voter, 2 voter, 3 witness", "--role", "witness")
	witness.Witness = true
	fixture.AwaitServing(t, c)
	for _, n := range c.Nodes {
		if log, err := os.ReadFile(n.Log()); err != nil || strings.Contains(string(log), "someone else has") {
			t.Errorf("node %d reports a stolen token, or %v", n.ID, err)
		}
	}
	joinTokens(t, c)
	accessTokens(t, c)
	master, err := c.Master(ctx)
	if err != nil {
		t.Fatal(err)
	}
	witness.Env = []string{"XDG_CACHE_HOME=" + t.TempDir()} // the witness must be able to restart without a MySQL installation
	for _, n := range []*drill.Node{master, witness, fixture.OtherNode(c, master, witness)} {
		began := time.Now()
		if err := w.AtFullSpeed(ctx, n.KillAll); err != nil {
			t.Fatal(err)
		}
		if err := w.WaitAck(ctx, time.Now().Add(time.Second)); err != nil {
			t.Fatal(err)
		}
		t.Logf("node %d killed: %v without an acknowledgement", n.ID, w.Pause(began).Round(10*time.Millisecond))
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
		fixture.AwaitServing(t, c)
	}
	checkPauseRefusesPlannedWork(t, c)
	pausePreventsFailover(t, c, w)
	fixture.VerifyWorkload(t, c, w)
	recoverFromQuorumLoss(t, c, master, w)
}

// pausePreventsFailover checks that no node takes over from a lost master while failover is paused,
// and that 'phxsql resume' works without a master.
func pausePreventsFailover(t *testing.T, c *drill.Cluster, w *drill.Workload) {
	t.Helper()
	ctx := fixture.Timeout(t, 2*time.Minute)
	master, err := c.Master(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if out, err := c.Run(ctx, "pause", "--for", "10m"); err != nil || !strings.Contains(out, fmt.Sprintf("member %d remains the master", master.ID)) {
		t.Fatal(out, err)
	}
	if err := w.AtFullSpeed(ctx, master.KillAll); err != nil {
		t.Fatal(err)
	}
	short, cancel := context.WithTimeout(ctx, 4*time.Second) // a failover normally takes about one second
	defer cancel()
	if err := w.WaitAck(short, time.Now()); err == nil {
		t.Error("a node took over while failover was paused")
	}
	testenv.Eventually(t, "the pause as the cause of the outage", func() bool {
		out, _ := c.Run(ctx, "status")
		return strings.Contains(out, "a majority is up, but failover is paused")
	})
	if out, err := c.Run(ctx, "resume"); err != nil {
		t.Fatal(out, err)
	}
	if err := w.WaitAck(ctx, time.Now()); err != nil {
		t.Fatal(err)
	}
	if err := master.Start(); err != nil {
		t.Fatal(err)
	}
	fixture.AwaitServing(t, c)
}

// checkPauseRefusesPlannedWork checks that each command that must change the master names the pause, and leaves
// nothing half done. As in a script, the commands follow 'phxsql pause' and 'phxsql resume' without delay.
func checkPauseRefusesPlannedWork(t *testing.T, c *drill.Cluster) {
	ctx := fixture.Timeout(t, time.Minute)
	master := fixture.Master(t, c, ctx)
	fixture.MustRun(t, ctx, c, "pause", "--for", "10m")
	for _, args := range [][]string{
		{"switchover"},
		{"switchover", "--to", fmt.Sprint(fixture.OtherNode(c, master).ID)},
		{"maintenance", "begin", fmt.Sprint(master.ID), "--timeout", "3s"},
		{"rolling-restart"},
		{"rolling-restart", "--engine-only"},
	} {
		if out, err := c.Run(ctx, args...); err == nil || out != "" || !strings.Contains(err.Error(), "phxsql resume") {
			t.Errorf("%q during a pause: %q, %v", args, out, err)
		}
	}
	if m, err := master.Self(ctx); err != nil || m.Leaving() {
		t.Errorf("the master is leaving: %+v, %v", m.Maintenance, err)
	}
	fixture.MustRun(t, ctx, c, "resume")
	fixture.MustRun(t, ctx, c, "switchover")
	fixture.AwaitServing(t, c)
}

// recoverFromQuorumLoss permanently destroys all members except the given node. That node then
// forms a new cluster with all its data, and the new cluster must be able to grow.
func recoverFromQuorumLoss(t *testing.T, c *drill.Cluster, n *drill.Node, w *drill.Workload) {
	t.Helper()
	ctx := fixture.Timeout(t, 3*time.Minute)
	runRecover := func(args ...string) (string, error) {
		return c.Run(ctx, append([]string{"recover-quorum", "--config", n.Dir() + ".toml"}, args...)...)
	}
	if out, err := runRecover(); err == nil || !strings.Contains(err.Error(), "stop it first") {
		t.Errorf("recover while the node is running: %s %v", out, err)
	}
	for _, o := range slices.Clone(c.Nodes) {
		if err := o.KillAll(); err != nil {
			t.Fatal(err)
		}
		if o == n {
			continue
		}
		if err := c.Forget(o); err != nil {
			t.Fatal(err)
		}
	}
	out, err := runRecover()
	_, id, found := strings.Cut(out, "--abandon-cluster ")
	id, _, _ = strings.Cut(id, " ")
	if err != nil || !found || !strings.Contains(out, "MAY BE MISSING") {
		t.Fatal(out, err)
	}
	second := strconv.Itoa(3 - n.ID)
	for _, wrong := range [][]string{{"ANOTHER", "3," + second}, {id, "3"}, {id, second}} {
		if out, err := runRecover("--abandon-cluster", wrong[0], "--lost", wrong[1]); err == nil {
			t.Fatalf("the cluster was abandoned with %q: %s", wrong, out)
		}
	}
	if out, err := runRecover("--abandon-cluster", id, "--lost", "3,"+second); err != nil || !strings.Contains(out, "the only member of the new cluster") {
		t.Fatal(out, err)
	}
	if err := n.Start(); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Master(ctx); err != nil {
		t.Fatal(err, n.LogTail())
	}
	if err := w.Verify(ctx); err != nil {
		t.Error(err)
	}
	lost := fmt.Sprintf("%d=127.0.0.1:1", 3-n.ID)
	err = drill.Eventually(ctx, func() error {
		if out, err := c.Run(ctx, "member", "add", lost); err == nil || !strings.Contains(err.Error(), "belonged to a former member") {
			return fmt.Errorf("%s was not rejected: %s %w", lost, out, err)
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
	fixture.JoinNode(t, c, 5, fmt.Sprintf("%d voter, 5 voter", n.ID))
}

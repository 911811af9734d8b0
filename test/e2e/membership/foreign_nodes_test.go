package membership

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/lab/launch"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// foreignNode is a node that does not belong to the cluster.
type foreignNode struct {
	launch.Node
	client *api.Client
}

// newForeignNode writes the configuration of a foreign node, but does not start it.
func newForeignNode(t *testing.T, id int, dataDir, secretFile string) *foreignNode {
	t.Helper()
	listen, err := launch.FreeAddresses()
	fixture.NoError(t, err)
	s := &foreignNode{Node: launch.NewNode(fixture.TempDir(t), id, listen)}
	s.DataDir, s.SecretFile = cmp.Or(dataDir, s.DataDir), secretFile
	fixture.NoError(t, s.WriteConfig(launch.Settings{}))
	if !identity.HasSecret(secretFile) {
		return s
	}
	secret, err := identity.LoadSecret(secretFile)
	if err != nil {
		t.Fatal(err)
	}
	cred, err := secret.Credentials(1)
	if err != nil {
		t.Fatal(err)
	}
	s.client = api.NewClient([]string{s.Admin}, api.ClientTLS(cred))
	t.Cleanup(s.client.Close)
	return s
}

// run starts a long-running phxsql command, and returns the function that kills it.
func (s *foreignNode) run(t *testing.T, args ...string) (end func()) {
	t.Helper()
	p, err := launch.Start(launch.Command{Program: fixture.Program, Args: append(args, "--config", s.ConfigFile), LogFile: s.LogFile})
	fixture.NoError(t, err)
	t.Cleanup(p.Kill)
	return p.Kill
}

// problems returns the problems that the node reports for itself and for the members that it knows.
func (s *foreignNode) problems(ctx context.Context) ([]api.Problem, error) {
	st, err := s.client.Status(ctx)
	var ps []api.Problem
	for _, m := range st.Members {
		ps = append(ps, m.Problems...)
	}
	return ps, err
}

// TestNodesFromOutsideClusterAreRejected connects nodes that do not belong to the cluster. Each
// foreign node is rejected, and both sides report the reason and a hint, while the cluster
// continues to serve clients. The cluster's certificates are valid for only half a minute, so they
// are renewed during the test.
func TestNodesFromOutsideClusterAreRejected(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Nodes: 1})
	first := c.Nodes[0]
	ctx := fixture.Timeout(t, 4*time.Minute)
	shown, err := first.Self(ctx)
	if err != nil {
		t.Fatal(err)
	}
	w := fixture.Load(t, c)
	for _, n := range []*drill.Node{
		fixture.JoinNode(t, c, 2, "1 voter, 2 witness", "--role", "witness"), fixture.JoinNode(t, c, 3, "1 voter, 2 witness, 3 witness", "--role", "witness"),
	} {
		n.Witness = true
	}
	t.Run("tokens", func(t *testing.T) { invalidTokens(t, c) })
	t.Run("another secret", func(t *testing.T) { anotherSecret(t, c) })
	t.Run("clone", func(t *testing.T) { duplicateNode(t, c, c.Nodes[2]) })
	t.Run("wiped", func(t *testing.T) { wiped(t, c, c.Nodes[2]) })

	err = drill.Eventually(ctx, func() error {
		m, err := first.Self(ctx)
		if err == nil && !m.CertificateExpires.After(shown.CertificateExpires) {
			err = fmt.Errorf("the certificate has not been renewed; it expires at %v", m.CertificateExpires)
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
	// Check that the certificates that were renewed during the test work. Restart a node, so that
	// the members must open new connections to each other.
	if err := c.Nodes[1].KillAll(); err != nil {
		t.Fatal(err)
	}
	if err := c.Nodes[1].Start(); err != nil {
		t.Fatal(err)
	}
	if err := w.WaitAck(ctx, time.Now()); err != nil {
		t.Fatal(err)
	}
	if err := c.Forget(c.Nodes[2]); err != nil {
		t.Fatal(err)
	}
	fixture.VerifyWorkload(t, c, w)
}

// invalidTokens tries to join with a used token, an expired token, and a token of another cluster.
func invalidTokens(t *testing.T, c *drill.Cluster) {
	file := filepath.Join(t.TempDir(), "token")
	s := newForeignNode(t, 8, "", filepath.Join(t.TempDir(), "secret"))
	join := func(token, reason string) {
		t.Helper()
		if err := os.WriteFile(file, []byte(token), 0o600); err != nil {
			t.Fatal(err)
		}
		fixture.CheckRefused(t, c, reason, "join", "--prepare", "--config", s.ConfigFile, "--seed", c.Nodes[0].Admin, "--token-file", file)
	}
	used, err := os.ReadFile(filepath.Join(filepath.Dir(c.Nodes[2].Config()), "node3.token"))
	if err != nil {
		t.Fatal(err)
	}
	join(string(used), "it was used at")
	awaitLogLine(t, c.Nodes[0], "token refused", "it was used at")
	checkTokenHidden(t, c, s, strings.TrimSpace(string(used)))

	out, err := c.Run(fixture.Timeout(t, time.Minute), "token", "create", "--lifetime", "1s", "-o", "json")
	var made api.TokenResult
	if err == nil {
		err = json.Unmarshal([]byte(out), &made)
	}
	if err != nil {
		t.Fatal(err)
	}
	<-time.After(time.Until(made.Expires) + time.Millisecond)
	join(made.Token, "it expired at")
	awaitLogLine(t, c.Nodes[0], "token refused", "it expired at")

	other, err := identity.NewSecret([]byte(rand.Text() + rand.Text()))
	if err != nil {
		t.Fatal(err)
	}
	join(identity.Token{Maker: 1, Secret: "s", Authority: other.AuthorityKey()}.String(), "this node does not belong to the token's cluster")
	awaitLogLine(t, c.Nodes[0], "connection refused", "component=api", "secret or token of another cluster")
	if identity.HasSecret(s.SecretFile) {
		t.Error("the foreign node received the secret")
	}
}

// checkTokenHidden checks that a token on the command line of 'phxsql join' is not visible in the
// process list. The first --seed address accepts the connection but never responds, which keeps the
// process running during the check. Afterward, the join is expected to fail.
func checkTokenHidden(t *testing.T, c *drill.Cluster, s *foreignNode, token string) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if err := l.(*net.TCPListener).SetDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(fixture.Program, "join", "--prepare", "--config", s.ConfigFile,
		"--seed", l.Addr().String(), "--seed", c.Nodes[0].Admin, "--token", token)
	var out strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	conn, err := l.Accept() // once the process connects, it has read its token
	if err != nil {
		t.Fatal(err)
	}
	line, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", cmd.Process.Pid))
	if err != nil || !strings.Contains(string(line), "--token-file") || strings.Contains(string(line), token) {
		t.Errorf("the process list shows %q, %v", strings.ReplaceAll(string(line), "\x00", " "), err)
	}
	conn.Close()
	if err := cmd.Wait(); err == nil {
		t.Errorf("the join succeeded: %s", out.String())
	}
}

// anotherSecret checks that a node with another cluster's secret can neither join nor be added by a
// member.
func anotherSecret(t *testing.T, c *drill.Cluster) {
	file := filepath.Join(t.TempDir(), "secret")
	if _, err := identity.CreateSecret(file); err != nil {
		t.Fatal(err)
	}
	s := newForeignNode(t, 5, "", file)
	end := s.run(t, "join", "--role", "witness", "--seed", c.Nodes[0].Admin)
	defer end()
	fixture.AwaitProblem(t, "the foreign node", s.problems, "another_secret", "unknown authority")
	fixture.CheckRefused(t, c, "different cluster secret", "member", "add", "5="+s.Peer, "--role", "witness")
	fixture.AwaitProblem(t, "the foreign node", s.problems, "wrong_secret", "does not accept this node's certificate")
}

// duplicateNode runs a copy of a member's data directory while that member is running.
func duplicateNode(t *testing.T, c *drill.Cluster, n *drill.Node) {
	ctx := fixture.Timeout(t, time.Minute)
	if err := n.KillAll(); err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(t.TempDir(), "data")
	if err := os.CopyFS(dir, os.DirFS(n.Dir())); err != nil {
		t.Fatal(err)
	}
	if err := n.Start(); err != nil {
		t.Fatal(err)
	}
	if err := c.WaitServing(ctx); err != nil {
		t.Fatal(err)
	}
	// Remove the node address that is recorded in the copied data directory, because it would
	// reveal that the directory is a copy. This simulates a second machine with the same host name.
	fixture.NoError(t, os.Remove(filepath.Join(dir, "address.json")))
	s := newForeignNode(t, n.ID, dir, filepath.Join(filepath.Dir(n.Config()), "cluster.secret"))
	end := s.run(t, "server")
	fixture.AwaitProblem(t, "the clone", s.problems, "duplicate_node", "is connected under that id")
	fixture.AwaitProblem(t, "node 1", fixture.ProblemsOf(c.Nodes[0]), "duplicate_node", fmt.Sprintf("node %d at", n.ID))
	end()
	if err := c.WaitServing(ctx); err != nil {
		t.Error(err)
	}
}

// wiped restarts a member with an empty disk. Both that member and the cluster status must report
// the problem wrong_log.
func wiped(t *testing.T, c *drill.Cluster, n *drill.Node) {
	if err := n.KillAll(); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(n.Dir()); err != nil {
		t.Fatal(err)
	}
	if err := n.Start(); err != nil {
		t.Fatal(err)
	}
	fixture.AwaitProblem(t, "the wiped node", fixture.ProblemsOf(n), "wrong_log", "its data directory was replaced")
	fixture.AwaitProblem(t, "node 1", func(ctx context.Context) ([]api.Problem, error) {
		st, err := c.Status(ctx)
		var ps []api.Problem
		for _, m := range st.Members {
			if int(m.ID) == n.ID {
				ps = append(ps, m.Problems...)
			}
		}
		return ps, err
	}, "wrong_log", "its data directory was replaced")
}

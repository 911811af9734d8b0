package operations

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// TestRollingRestartUnderLoad runs a rolling restart while clients write through every node. A
// changed configuration file takes effect, and settings in the replicated log override that file.
// At worst, a client sees its connection close between two statements. The cluster then rotates its
// secret without a restart.
func TestRollingRestartUnderLoad(t *testing.T) {
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Extra: fixture.LongLease})
	w := fixture.Load(t, c)
	ctx := fixture.Timeout(t, 4*time.Minute)
	if _, err := c.Run(ctx, "config", "set", "log.keep", "16MiB", "switchover.drain", "3s"); err != nil {
		t.Fatal(err)
	}
	for _, n := range c.Nodes {
		appendTo(t, n.Config(), "[engine.options]\nlong_query_time = 7\n")
	}
	before := bootIDs(t, c)
	began := time.Now()
	var out string
	err := w.AtFullSpeed(ctx, func() (err error) {
		out, err = c.Run(ctx, "rolling-restart", "-o", "json")
		return err
	})
	if err != nil {
		t.Fatal(err, out)
	}
	t.Logf("done in %v, longest pause %v, errors %v", time.Since(began), w.Pause(began), w.Errors())
	var res struct{ Restarted []struct{ Node int } }
	if err := json.Unmarshal([]byte(out), &res); err != nil || len(res.Restarted) != 3 {
		t.Errorf("restarted %s: %v", out, err)
	}
	for id, boot := range bootIDs(t, c) {
		if before[id] == boot {
			t.Errorf("node %d was not restarted", id)
		}
	}
	if n := w.Count(drill.Unknown); n > 0 {
		t.Errorf("%d writes have an unknown outcome: %v", n, w.Errors())
	}
	rotateSecret(t, c)
	rotateAccounts(t, c)
	fixture.VerifyWorkload(t, c, w)
	for _, n := range c.Nodes {
		db, err := c.Open(n.RO, "")
		if err != nil {
			t.Fatal(err)
		}
		var value float64
		err = db.QueryRowContext(ctx, "SELECT @@GLOBAL.long_query_time").Scan(&value)
		db.Close()
		if err != nil || value != 7 {
			t.Errorf("node %d: long_query_time is %v, %v", n.ID, value, err)
		}
		if m, err := n.Self(ctx); err != nil || m.SettingsAt == nil || *m.SettingsAt == 0 {
			t.Errorf("node %d has lost the settings: %+v, %v", n.ID, m.SettingsAt, err)
		}
	}
}

// restartMaster restarts only the master, through its own admin port.
func restartMaster(t *testing.T, c *drill.Cluster) {
	t.Helper()
	ctx := fixture.Timeout(t, 2*time.Minute)
	m, err := c.Master(ctx)
	if err != nil {
		t.Fatal(err)
	}
	before := bootIDs(t, c)
	out := fixture.MustRun(t, ctx, c, "member", "restart", fmt.Sprint(m.ID), "--addr", m.Admin)
	if !strings.Contains(out, "switched over") || !strings.Contains(out, "the master is node") {
		t.Errorf("the output is %q", out)
	}
	for id, boot := range bootIDs(t, c) {
		if restarted := before[id] != boot; restarted != (id == m.ID) {
			t.Errorf("node %d restarted: %v, and the master was node %d", id, restarted, m.ID)
		}
	}
}

// rotateAccounts rotates the passwords of the agents' accounts twice. One node is killed during the
// first rotation and is down during the second. In the end all nodes and replication use new
// passwords, and no secret is exposed.
func rotateAccounts(t *testing.T, c *drill.Cluster) {
	t.Helper()
	ctx := fixture.Timeout(t, 2*time.Minute)
	old := agentSecrets(t, c)
	m, err := c.Master(ctx)
	if err != nil {
		t.Fatal(err)
	}
	victim := c.Nodes[2] // never kill the first node, because the test sends the command to that node
	if victim == m {
		victim = c.Nodes[1]
	}
	done := make(chan error, 1)
	go func() {
		out, err := c.Run(ctx, "account", "rotate")
		t.Logf("accounts rotate: %s", out)
		done <- err
	}()
	if err := drill.Eventually(ctx, func() error {
		if agentSecrets(t, c)[victim.ID] == old[victim.ID] {
			return errors.New("the rotation has not reached the node")
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if err := victim.KillAll(); err != nil {
		t.Fatal(err)
	}
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	between := agentSecrets(t, c)
	out, err := c.Run(ctx, "account", "rotate")
	t.Logf("accounts rotate: %s", out)
	if err != nil || !strings.Contains(out, fmt.Sprint(victim.ID)) {
		t.Errorf("a rotation without node %d: %q, %v", victim.ID, out, err)
	}
	if err := victim.Start(); err != nil {
		t.Fatal(err)
	}
	if err := drill.Eventually(ctx, func() error { return rotatedEverywhere(ctx, c) }); err != nil {
		t.Fatal(err)
	}
	if err := c.WaitServing(ctx); err != nil {
		t.Fatal(err)
	}
	now := agentSecrets(t, c)
	secrets := []string{c.Password, clusterSecret(t, c)}
	for id, secret := range now {
		n := c.Nodes[id-1]
		if err := logIn(ctx, n, secret); err != nil {
			t.Errorf("node %d: %v", id, err)
		}
		for _, o := range []string{old[id], between[id]} {
			if o == secret {
				t.Errorf("node %d has an old password", id)
			} else if err := logIn(ctx, n, o); err == nil {
				t.Errorf("node %d still accepts an old password", id)
			}
			secrets = append(secrets, o)
		}
		secrets = append(secrets, secret)
	}
	noLoginInTables(t, c)
	checkNoSecretLeaks(t, c, secrets)
}

// rotatedEverywhere returns an error if a node has not applied the latest rotation.
func rotatedEverywhere(ctx context.Context, c *drill.Cluster) error {
	newest := paxos.Instance(0)
	var by []paxos.Instance
	for _, n := range c.Nodes {
		m, err := n.Self(ctx)
		if err != nil {
			return err
		}
		newest = max(newest, m.AccountsAt)
		by = append(by, m.AccountsAt)
	}
	for i, at := range by {
		if at == 0 || at < newest {
			return fmt.Errorf("node %d has applied the rotation at %d, want %d", c.Nodes[i].ID, at, newest)
		}
	}
	return nil
}

func agentSecrets(t *testing.T, c *drill.Cluster) map[int]string {
	t.Helper()
	by := map[int]string{}
	for _, n := range c.Nodes {
		b, err := os.ReadFile(filepath.Join(n.Dir(), "mysqld", "agent.secret"))
		if err != nil {
			t.Fatal(err)
		}
		by[n.ID] = strings.TrimSpace(string(b))
	}
	return by
}

// noLoginInTables fails if a follower's system tables store the replication credentials.
func noLoginInTables(t *testing.T, c *drill.Cluster) {
	t.Helper()
	replicas := 0
	for _, n := range c.Nodes {
		db, err := sql.Open("mysql", agentDSN(n, agentSecrets(t, c)[n.ID]))
		if err != nil {
			t.Fatal(err)
		}
		var login string
		err = db.QueryRowContext(fixture.Timeout(t, time.Minute),
			"SELECT CONCAT(COALESCE(User_name, ''), COALESCE(User_password, '')) FROM mysql.slave_master_info").Scan(&login)
		db.Close()
		if errors.Is(err, sql.ErrNoRows) {
			continue // skip the master
		}
		replicas++
		if err != nil || login != "" {
			t.Errorf("node %d stores the login %q, %v", n.ID, login, err)
		}
	}
	if replicas == 0 {
		t.Error("no node replicates")
	}
}

func clusterSecret(t *testing.T, c *drill.Cluster) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(filepath.Dir(c.Nodes[0].Config()), "cluster.secret"))
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(b))
}

func agentDSN(n *drill.Node, password string) string {
	return "phxsql_agent:" + password + "@unix(" + filepath.Join(n.Dir(), "mysqld", "mysqld.sock") + ")/"
}

func logIn(ctx context.Context, n *drill.Node, password string) error {
	db, err := sql.Open("mysql", agentDSN(n, password))
	if err != nil {
		return err
	}
	defer db.Close()
	return db.PingContext(ctx)
}

// checkNoSecretLeaks searches for secrets wherever unauthorized users could read them: in the
// process list, in the output of commands and the API, and in the nodes' files. For the files that
// are meant to store secrets, it checks only the file mode. It skips the MySQL data directory,
// which only its owner can read.
func checkNoSecretLeaks(t *testing.T, c *drill.Cluster, secrets []string) {
	t.Helper()
	ctx := fixture.Timeout(t, 2*time.Minute)
	look := func(where string, text []byte) {
		for _, s := range secrets {
			if len(s) < 16 {
				t.Fatalf("%q is too short for a secret", s)
			}
			if bytes.Contains(text, []byte(s)) {
				t.Errorf("%s leaks a secret", where)
			}
		}
	}
	for _, args := range []string{
		"status", "status -o json", "config show", "config show -o json", "config history -o json", "log dump -o json",
		"events -o json", "why", "member list -o json",
	} {
		out, err := c.Run(ctx, strings.Fields(args)...)
		if err != nil || out == "" {
			t.Errorf("phxsql %s: %q, %v", args, out, err)
		}
		look("phxsql "+args, []byte(out))
	}
	for _, n := range c.Nodes {
		look("the metrics", fixture.Metrics(t, n))
		files := 0
		err := filepath.WalkDir(n.Dir(), func(path string, d fs.DirEntry, err error) error {
			rel, _ := filepath.Rel(n.Dir(), path)
			switch {
			case err != nil && errors.Is(err, fs.ErrNotExist):
				return nil // the file was deleted meanwhile
			case err != nil:
				return err
			case rel == filepath.Join("mysqld", "data"):
				return fs.SkipDir
			case !d.Type().IsRegular():
				return nil
			}
			fi, err := d.Info()
			if err != nil {
				return nil //nolint:nilerr // the file was deleted meanwhile
			}
			if slices.Contains(secretFiles, rel) {
				if fi.Mode().Perm() != 0o600 {
					t.Errorf("%s has mode %v", path, fi.Mode())
				}
				return nil
			}
			files++
			b, err := os.ReadFile(path)
			if err == nil {
				look(path, b)
			}
			return nil
		})
		if err != nil || files < 5 {
			t.Errorf("only %d files of node %d were searched: %v", files, n.ID, err)
		}
		b, err := os.ReadFile(n.Log())
		if err != nil {
			t.Error(err)
		}
		look(n.Log(), b)
	}
	procs, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil || len(procs) == 0 {
		t.Errorf("no processes: %v", err)
	}
	for _, p := range procs {
		for _, name := range []string{p, filepath.Join(filepath.Dir(p), "environ")} {
			if b, err := os.ReadFile(name); err == nil {
				look(name, b)
			}
		}
	}
}

// secretFiles are the files of a node that store a secret. Only their owner may read them.
var secretFiles = []string{filepath.Join("mysqld", "agent.secret"), filepath.Join("mysqld", "accounts.sql"), identity.KeyFile}

func bootIDs(t *testing.T, c *drill.Cluster) map[int]string {
	t.Helper()
	by := map[int]string{}
	for _, n := range c.Nodes {
		m, err := n.Self(fixture.Timeout(t, time.Minute))
		if err != nil {
			t.Fatal(err)
		}
		by[n.ID] = m.Boot
	}
	return by
}

func appendTo(t *testing.T, path, text string) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_APPEND|os.O_WRONLY, 0)
	if err == nil {
		_, err = f.WriteString(text)
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
}

package proxy

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// login runs a query as a test account, and returns the client's output.
func login(ctx context.Context, c *drill.Cluster, addr, user, query string, args ...string) (string, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return "", err
	}
	args = append([]string{"--no-defaults", "--protocol=tcp", "-h", host, "-P", port, "-u", user, "-N", "-B", "-e", query}, args...)
	cmd := fixture.Engine.Command(ctx, "mysql", args...)
	cmd.Env = append(os.Environ(), "MYSQL_PWD=Xx-12345")
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

// TestClientAuthenticationOnAllPorts checks that host and TLS restrictions of accounts are enforced
// on every port, and that one CA file verifies all nodes. The test also covers a client that uses
// neither TLS nor the server's public key. With caching_sha2_password, such a client can log in
// only if the server has cached the password. The client's login must nevertheless work after a
// switchover and after a restart.
func TestClientAuthenticationOnAllPorts(t *testing.T) {
	testenv.OnlyFull(t)
	testenv.NeedsClientAddresses(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Extra: fixture.LongLease + fixture.SmallLog})
	ctx := fixture.Timeout(t, 4*time.Minute)
	if err := c.Exec(ctx, "CREATE USER near@'127.0.0.%' IDENTIFIED BY 'Xx-12345'", "CREATE USER far@'10.9.%' IDENTIFIED BY 'Xx-12345'",
		"CREATE USER inside@localhost IDENTIFIED BY 'Xx-12345'", "CREATE USER safe@'%' IDENTIFIED BY 'Xx-12345' REQUIRE SSL"); err != nil {
		t.Fatal(err)
	}
	fixture.RequireConverged(t, c)
	checkSharedCA(t, ctx, c, "at first")
	for _, n := range c.Nodes {
		for _, addr := range []string{n.RW, n.RO} {
			if out, err := login(ctx, c, addr, "far", "SELECT USER()"); err == nil {
				t.Errorf("far could log in at %s: %q", addr, out)
			}
			if out, err := login(ctx, c, addr, "inside", "SELECT USER()"); err != nil || out != "inside@localhost" {
				t.Errorf("inside at %s: %q, %v", addr, out, err)
			}
			if out, err := login(ctx, c, addr, "safe", "SELECT 1", "--ssl-mode=DISABLED", "--get-server-public-key"); err == nil {
				t.Errorf("an account that requires TLS could log in without TLS at %s: %q", addr, out)
			}
		}
	}
	plain := func(when string) {
		t.Helper()
		for _, n := range c.Nodes {
			if out, err := login(ctx, c, n.RW, "near", "SELECT 7", "--ssl-mode=DISABLED"); err != nil || out != "7" {
				t.Errorf("%s, at node %d: %q, %v", when, n.ID, out, err)
			}
		}
	}
	// REVOKE GRANT OPTION takes effect on a dynamic privilege only when MySQL next reloads the
	// grant tables. The failing CREATE USER below causes a reload on the master, but not on the
	// followers. The grant option must nevertheless be gone after a switchover.
	fixture.NoError(t, c.Exec(ctx, "GRANT SELECT, ROLE_ADMIN ON *.* TO near@'127.0.0.%' WITH GRANT OPTION", "REVOKE GRANT OPTION ON *.* FROM near@'127.0.0.%'"))
	if c.Exec(ctx, "CREATE USER near@'127.0.0.%'") == nil {
		t.Error("an account was created twice")
	}
	if _, err := c.Run(ctx, "switchover"); err != nil {
		t.Fatal(err)
	}
	plain("after a switchover")
	if out, err := login(ctx, c, c.Nodes[0].RW, "near", "SHOW GRANTS"); err != nil || strings.Contains(out, "GRANT OPTION") {
		t.Errorf("the grants after a switchover: %q, %v", out, err)
	}
	for _, n := range c.Nodes {
		if err := n.KillAll(); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range c.Nodes {
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
	}
	fixture.RequireConverged(t, c)
	if out, err := login(ctx, c, c.Nodes[0].RW, "near", "SELECT 7", "--ssl-mode=DISABLED"); err == nil {
		t.Errorf("the password cache has outlasted all nodes: %q", out)
	}
	if out, err := login(ctx, c, c.Nodes[0].RW, "near", "SELECT 7"); err != nil {
		t.Errorf("a login with TLS: %q, %v", out, err)
	}
	plain("after a restart of all nodes and a login with TLS")
	checkSharedCA(t, ctx, c, "after a restart of all nodes")
	listAndEndSessions(t, ctx, c)
	master, err := c.Master(ctx)
	if err != nil {
		t.Fatal(err)
	}
	fixture.FillAndPurgeLog(t, c, 8) // purges the start of every node's log
	n := fixture.OtherNode(c, master)
	fixture.RestartWithDamage(t, n, fixture.OverwriteSystemTablespace)
	fixture.AwaitRebuilt(t, "data damaged", n, 1)
	if b, err := os.ReadFile(n.Log()); err != nil || !bytes.Contains(b, []byte(`"clone complete"`)) {
		t.Errorf("node %d was not cloned: %v", n.ID, err)
	}
	fixture.RequireConverged(t, c)
	checkSharedCA(t, ctx, c, "after a copy of the data")
	if out, err := login(ctx, c, n.RO, "near", "SELECT 7", "--ssl-mode=DISABLED"); err != nil {
		t.Errorf("the restarted node lacks the password cache of the others: %q, %v", out, err)
	}
}

// checkSharedCA checks that all nodes have the same CA file, and that this CA verifies the
// certificate of every port of every node.
func checkSharedCA(t *testing.T, ctx context.Context, c *drill.Cluster, when string) {
	t.Helper()
	ca := filepath.Join(c.Nodes[0].Dir(), "mysqld", "data", "ca.pem")
	one, err := os.ReadFile(ca)
	if err != nil {
		t.Fatal(err)
	}
	if printed := fixture.MustRun(t, ctx, c, "ca"); strings.TrimSpace(printed) != strings.TrimSpace(string(one)) {
		t.Errorf("%s: 'phxsql ca' prints %q", when, printed)
	}
	for _, n := range c.Nodes {
		if b, err := os.ReadFile(filepath.Join(n.Dir(), "mysqld", "data", "ca.pem")); err != nil || !bytes.Equal(b, one) {
			t.Errorf("%s: node %d has a different CA: %v", when, n.ID, err)
		}
		authorities := x509.NewCertPool()
		authorities.AppendCertsFromPEM(one)
		for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
			generic := tls.Dialer{Config: &tls.Config{RootCAs: authorities, MaxVersion: version}}
			conn, err := generic.DialContext(ctx, "tcp", n.Admin)
			if err != nil {
				t.Fatalf("%s: the admin port of node %d with %s: %v", when, n.ID, tls.VersionName(version), err)
			}
			conn.Close()
		}
		for _, addr := range []string{n.RW, n.RO} {
			for _, user := range []string{"near", "safe"} {
				if out, err := login(ctx, c, addr, user, "SELECT USER()", "--ssl-mode=VERIFY_CA", "--ssl-ca="+ca); err != nil || out != user+"@127.0.0.1" {
					t.Errorf("%s: %s at %s: %q, %v", when, user, addr, out, err)
				}
			}
		}
	}
}

// listAndEndSessions checks that a forwarded session can be listed and ended. The client is
// connected to one node, but another node executes its statements.
func listAndEndSessions(t *testing.T, ctx context.Context, c *drill.Cluster) {
	t.Helper()
	for _, n := range c.Nodes {
		done := make(chan string, 1)
		go func() {
			out, _ := login(ctx, c, n.RW, "near", "SELECT SLEEP(60), 'of a test'")
			done <- out
		}()
		name := ""
		testenv.Eventually(t, "the session is listed", func() bool {
			list, err := c.Run(ctx, "sessions")
			fixture.NoError(t, err)
			for line := range strings.Lines(list) {
				f := strings.Fields(line)
				if strings.Contains(line, "SLEEP(60)") {
					if !strings.HasPrefix(f[1], "127.0.0.1:") || f[2] != string(rune('0'+n.ID)) {
						t.Errorf("node %d: %s", n.ID, line)
					}
					name = f[0]
				}
			}
			return name != ""
		})
		if out, err := c.Run(ctx, "session", "end", name); err != nil || !strings.Contains(out, "ended session "+name+" of near") {
			t.Errorf("%q, %v", out, err)
		}
		if out := <-done; !strings.Contains(out, "ERROR") {
			t.Errorf("the client of an ended session got %q", out)
		}
	}
}

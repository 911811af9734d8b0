package operations

import (
	"database/sql"
	"errors"
	"fmt"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// maintainMaster takes the master out for maintenance, stops and starts it, and brings it back. It then restarts
// only that node's mysqld, within a transaction of one of its clients.
func maintainMaster(t *testing.T, c *drill.Cluster) {
	ctx := fixture.Timeout(t, 3*time.Minute)
	fixture.AwaitServing(t, c)
	n := fixture.Master(t, c, ctx)
	id := fmt.Sprint(n.ID)
	checkOut := func() {
		t.Helper()
		for _, addr := range []string{n.RW, n.RO} {
			if _, err := net.Dial("tcp", addr); !errors.Is(err, syscall.ECONNREFUSED) {
				t.Errorf("a connection to %s: %v", addr, err)
			}
		}
	}
	users := openSessionsThatCannotLogInAgain(t, c, fixture.OtherNode(c, n))
	out := fixture.MustRun(t, ctx, c, "maintenance", "begin", id)
	if !strings.Contains(out, "safe to stop") {
		t.Errorf("the output is %q", out)
	}
	t.Log(out)
	for _, user := range users {
		if !strings.Contains(out, "closed: session of "+user) && !strings.Contains(out, "have not migrated yet") {
			t.Errorf("the session of %s is not named", user)
		}
	}
	checkOut()
	fixture.CheckRefused(t, c, "quorum", "maintenance", "begin", fmt.Sprint(fixture.OtherNode(c, n).ID))
	master := fixture.Master(t, c, ctx)
	fixture.CheckRefused(t, c, "quorum", "member", "restart", fmt.Sprint(master.ID), "--addr", master.Admin)
	if fixture.Master(t, c, ctx) != master {
		t.Error("a refused restart has moved the master role")
	}
	fixture.CheckRefused(t, c, "in maintenance", "switchover", "--to", id)
	fixture.NoError(t, errors.Join(n.Stop(ctx), n.Start()))
	fixture.AwaitServing(t, c)
	checkOut()
	fixture.MustRun(t, ctx, c, "maintenance", "end", id)

	db, err := c.Open(n.RW, "")
	fixture.NoError(t, err)
	defer db.Close()
	tx, err := db.BeginTx(ctx, nil)
	fixture.NoError(t, err)
	appendTo(t, n.Config(), "[engine.options]\nback_log = 77\n")
	fixture.MustRun(t, ctx, c, "member", "restart", id, "--engine-only")
	fixture.NoError(t, tx.Commit())
	fixture.NoError(t, drill.Eventually(ctx, func() error { return fixture.CheckValue(c, n, "SELECT @@back_log", "77") }))
	appendTo(t, n.Config(), "tls_version = \"TLSv1.3\"\n")
	fixture.CheckRefused(t, c, "tls_version", "member", "restart", id, "--engine-only")
}

// openSessionsThatCannotLogInAgain opens sessions through a node, changes their accounts, and returns their user names.
func openSessionsThatCannotLogInAgain(t *testing.T, c *drill.Cluster, n *drill.Node) (users []string) {
	for user, change := range map[string]string{
		"app_changed": "ALTER USER %s IDENTIFIED BY 'Second-12345'",
		"app_expired": "ALTER USER %s PASSWORD EXPIRE",
		"app_locked":  "ALTER USER %s ACCOUNT LOCK",
		"app_revoked": "REVOKE SELECT ON home.* FROM %s",
	} {
		fixture.NoError(t, c.Exec(t.Context(), "CREATE DATABASE IF NOT EXISTS home",
			"CREATE USER "+user+" IDENTIFIED BY 'First-12345'", "GRANT SELECT ON home.* TO "+user))
		db, err := sql.Open("mysql", user+":First-12345@tcp("+n.RW+")/home")
		fixture.NoError(t, err)
		t.Cleanup(func() { db.Close() })
		fixture.NoError(t, db.PingContext(t.Context()))
		fixture.NoError(t, c.Exec(t.Context(), fmt.Sprintf(change, user)))
		users = append(users, user)
	}
	return users
}

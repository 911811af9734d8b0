package e2e

import (
	"context"
	"database/sql"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	mysql "github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/lab/drill"
)

// maxAttempts limits the attempts to get a commit in flight. On a busy machine, the node may detect
// the partition before the statement reaches its commit.
const maxAttempts = 15

// killWithPendingCommit partitions the master, runs a write that reaches no other node, and kills
// the master while the commit waits for a quorum. It returns that master.
func killWithPendingCommit(t *testing.T, c *drill.Cluster, statement string) *drill.Node {
	t.Helper()
	ctx := timeout(t, 3*time.Minute)
	var seen []string
	for range maxAttempts {
		m := master(t, c, ctx)
		if tryKillWithPendingCommit(t, ctx, c, m, statement, &seen) {
			return m
		}
		// The attempt was too slow. No other node has the write, so the node rejoins unchanged.
		if err := m.Rejoin(); err != nil {
			t.Fatal(err)
		}
		if err := c.WaitHealthy(ctx); err != nil {
			t.Fatal(err)
		}
	}
	t.Fatalf("the statement was not seen waiting for a quorum in any of %d attempts; last states: %s", maxAttempts, strings.Join(seen, "; "))
	return nil
}

// tryKillWithPendingCommit returns false if the node detected the partition before the commit was
// waiting. The node is not killed in that case.
func tryKillWithPendingCommit(t *testing.T, ctx context.Context, c *drill.Cluster, m *drill.Node, statement string, seen *[]string) bool {
	t.Helper()
	db, err := c.Open(m.RW, "")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	writer, err := db.Conn(ctx)
	if err != nil {
		t.Fatal(err)
	}
	watcher := openSocket(t, m)
	defer watcher.Close()
	if err := watcher.PingContext(ctx); err != nil {
		t.Fatal(err)
	}
	if err := m.Isolate(); err != nil {
		t.Fatal(err)
	}
	var result error
	ended := make(chan struct{})
	go func() {
		_, result = writer.ExecContext(context.WithoutCancel(ctx), statement)
		close(ended)
	}()
	waits := awaitBlockedCommits(ctx, watcher, c.User, 1, ended, seen)
	if waits {
		if err := m.KillAll(); err != nil {
			t.Fatal(err)
		}
	}
	<-ended
	if result == nil {
		t.Fatal("the write was acknowledged without a quorum")
	}
	return waits
}

// openSocket connects to a node's mysqld through its Unix socket, bypassing the agent.
func openSocket(t *testing.T, n *drill.Node) *sql.DB {
	t.Helper()
	dir := filepath.Join(n.Dir(), drill.DataPart)
	secret, err := os.ReadFile(filepath.Join(dir, "agent.secret"))
	if err != nil {
		t.Fatal(err)
	}
	cfg := mysql.NewConfig()
	cfg.User, cfg.Passwd, cfg.Net, cfg.Addr = "phxsql_agent", strings.TrimSpace(string(secret)), "unix", filepath.Join(dir, "mysqld.sock")
	cfg.InterpolateParams, cfg.Logger = true, &mysql.NopLogger{}
	conn, err := mysql.NewConnector(cfg)
	if err != nil {
		t.Fatal(err)
	}
	db := sql.OpenDB(conn)
	db.SetMaxOpenConns(1)
	return db
}

// awaitBlockedCommits waits until the given number of a user's sessions are blocked in their commit
// in two consecutive polls; at the first poll they may not have written to the binary log yet. It
// returns false if the server or the sessions end first. It stores the last observed session states
// in seen.
func awaitBlockedCommits(ctx context.Context, db *sql.DB, user string, sessions int, ended <-chan struct{}, seen *[]string) bool {
	t := time.NewTicker(5 * time.Millisecond)
	defer t.Stop()
	for polls := 0; ; {
		states, err := sessionStates(ctx, db, user)
		if err != nil {
			return false
		}
		*seen = states
		n, written := 0, false
		for _, s := range states {
			switch {
			case strings.HasPrefix(s, "Waiting for semi-sync ACK"):
				n, written = n+1, true
			case strings.HasPrefix(s, "waiting for handler commit"):
				n++
			}
		}
		if n < sessions || !written {
			polls = 0
		} else if polls++; polls == 2 {
			return true
		}
		select {
		case <-ended:
			return false
		case <-t.C:
		}
	}
}

// sessionStates returns the state of each session of a user, with the beginning of its statement.
func sessionStates(ctx context.Context, db *sql.DB, user string) (list []string, err error) {
	rows, err := db.QueryContext(ctx,
		"SELECT CONCAT(state, ': ', LEFT(info, 50)) FROM information_schema.processlist WHERE user = ? AND info IS NOT NULL", user)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var s string
		if err := rows.Scan(&s); err != nil {
			return nil, err
		}
		list = append(list, s)
	}
	return list, rows.Err()
}

package replication

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// followerCluster is a cluster, with the state that TestFollowersMatchMaster keeps between rounds.
type followerCluster struct {
	*drill.Cluster
	beat      int                  // the last value written to control.beat
	crashed   map[*drill.Node]bool // whether the node's mysqld has crashed since its agent started
	logRead   map[*drill.Node]int  // how many bytes of each node's log file have been checked
	eventRead map[string]bool      // the IDs of the events that have been checked
}

func newFollowerCluster(t *testing.T, c *drill.Cluster) *followerCluster {
	if err := c.Exec(fixture.Timeout(t, time.Minute), "CREATE DATABASE control",
		"CREATE TABLE control.beat (id INT PRIMARY KEY, n INT)", "INSERT INTO control.beat VALUES (1, 0)"); err != nil {
		t.Fatal(err)
	}
	return &followerCluster{Cluster: c, crashed: map[*drill.Node]bool{}, logRead: map[*drill.Node]int{}, eventRead: map[string]bool{}}
}

// open returns a pool that lasts until the end of the round.
func (r *followerRound) open(addr string) *sql.DB {
	db, err := r.Open(addr, "", func(c *mysql.Config) { c.MultiStatements = true })
	r.must(err)
	r.t.Cleanup(func() { db.Close() })
	return db
}

// execute runs an idempotent statement.
func (r *followerRound) execute(statement string) {
	r.eventually(statement, func(ctx context.Context) error { return r.Exec(ctx, statement) })
}

// write commits a new value to the table control.beat, through the given node.
func (r *followerRound) write(n *drill.Node) {
	r.beat++
	db := r.open(n.RW)
	r.eventually("no master accepts writes", func(ctx context.Context) error {
		_, err := db.ExecContext(ctx, fmt.Sprintf("UPDATE control.beat SET n = %d", r.beat))
		return err
	})
}

// catchUp commits a write, and waits until every member returns that write from its own mysqld,
// through its read-only port.
func (r *followerRound) catchUp() {
	r.write(r.followers[1])
	for _, n := range r.Nodes {
		db := r.open(n.RO)
		r.eventually(fmt.Sprintf("node %d does not catch up", n.ID), func(ctx context.Context) error {
			var beat int
			var dir string
			if err := db.QueryRowContext(ctx, "SELECT n, @@datadir FROM control.beat").Scan(&beat, &dir); err != nil {
				return err
			}
			if beat != r.beat || !strings.HasPrefix(dir, n.Dir()) {
				return fmt.Errorf("the server in %s shows write %d of %d", dir, beat, r.beat)
			}
			return nil
		})
	}
}

// checkHistory fails the round if a member has crashed, has stopped replicating, or has been
// repaired or rebuilt, because each of these could hide a difference between the members' data. It
// reads the nodes' log files and the events of 'phxsql why'. A member that the round has damaged on
// purpose is exempt.
func (r *followerRound) checkHistory() {
	for _, n := range r.Nodes {
		text, err := os.ReadFile(n.Log())
		r.must(err)
		for line := range strings.Lines(string(text[r.logRead[n]:])) {
			if n != r.damaged && strings.Contains(line, "replication has stopped") {
				r.t.Errorf("seed %d: node %d: %.600s", r.plan.Seed, n.ID, line)
				break
			}
		}
		r.logRead[n] = len(text)
	}
	list, err := fixture.Events(fixture.Timeout(r.t, 20*time.Second), r.Cluster, r.followers[1])
	r.must(err)
	for _, e := range list {
		if r.eventRead[e.ID] {
			continue
		}
		r.eventRead[e.ID] = true
		member := e.Node
		switch e.Kind {
		case events.Repaired, events.Diverged:
			member = e.Peer
		case events.Rebuilt, events.Crashed:
		default:
			continue
		}
		if r.damaged == nil || int(member) != r.damaged.ID {
			r.t.Errorf("seed %d: unexpected event %q of node %d: %s %+v", r.plan.Seed, e.Kind, member, e.Reason, e.Audit)
		}
	}
}

package agent

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"testing"

	"github.com/phxsql/phxsql/internal/cluster/alter"
	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/internal/harness/mysqltest/managed"
	"github.com/phxsql/phxsql/internal/mysql/applier"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// When a server starts to replicate, the node completes any DROP of a routine that was interrupted
// in an earlier run.
func TestReplicaCompletesInterruptedDropOfStoredRoutine(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 4*realTimeout)
	defer cancel()
	s := managed.Open(t, mysqld.Config{MaxConnections: 20})
	var asked int
	refusal := journal.ErrLogBehind
	d := &localServer{Server: s, alters: &alter.Follower{}, source: applier.Source{Host: "127.0.0.1", Port: 1, User: "u", Password: "p"}}
	d.dropped = func(context.Context, *gtid.Set) ([]queryevent.Routine, error) {
		asked++
		return []queryevent.Routine{{Type: queryevent.Procedure, Schema: "d", Name: "p"}}, refusal
	}
	if err := d.Start(ctx, func(error) {}); err != nil {
		t.Fatal(err)
	}
	keepGrant(t, ctx, s)

	// Replication must start even while the local log lacks some of the server's transactions. Only
	// a leader can complete the log, and a member must replicate before it can become the leader.
	if err := d.StartReplica(ctx); err != nil {
		t.Fatal(err)
	}
	follows := func(when string, grants int, remedyFails bool) {
		t.Helper()
		o, err := d.Observe(ctx)
		if err != nil || o.Replica != decide.ReplicaRunning {
			t.Fatalf("%s: not replicating: %+v, %v", when, o, err)
		}
		if err := d.remedy(ctx, o); (err != nil) != remedyFails {
			t.Errorf("%s: the remedy has returned %v", when, err)
		}
		if left, err := s.Repairs.OrphanedGrants(ctx); err != nil || len(left) != grants {
			t.Errorf("%s: remaining grants %v, %v, want %d", when, left, err, grants)
		}
	}
	follows("while the log is too short", 2, false)
	refusal = nil
	// The backup lock makes the cleanup fail, but the server still responds.
	holder, end, err := s.Session(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer end()
	if _, err := holder.ExecContext(ctx, "LOCK INSTANCE FOR BACKUP"); err != nil {
		t.Fatal(err)
	}
	follows("under the backup lock", 2, true)
	if _, err := holder.ExecContext(ctx, "UNLOCK INSTANCE"); err != nil {
		t.Fatal(err)
	}
	follows("when the log is long enough", 1, false)
	follows("afterwards", 1, false)
	left, err := s.Repairs.OrphanedGrants(ctx)
	if want := []applier.Routine{{Type: "FUNCTION", Schema: "d", Name: "p"}}; err != nil || !slices.Equal(left, want) {
		t.Errorf("remaining grants %v, %v, want %v", left, err, want)
	}
	if err := d.StopReplica(ctx); err != nil {
		t.Fatal(err)
	}
	before := asked
	if err := d.StartReplica(ctx); err != nil || asked != before {
		t.Errorf("the log was searched again for the same server process, %v", err)
	}
	checkSemiSyncIsEnabledLast(t, ctx, d)
}

// checkSemiSyncIsEnabledLast promotes a replica, and checks that semi-sync stays off until
// MakeWritable is called. By then, the node has reconnected to the server as its semi-sync replica.
// If semi-sync were enabled earlier, the server could spend a second waiting for acknowledgments on
// the node's old, dead connections.
func checkSemiSyncIsEnabledLast(t *testing.T, ctx context.Context, d *localServer) {
	t.Helper()
	if err := errors.Join(d.StopReplica(ctx), d.OwnPrepared(ctx)); err != nil {
		t.Fatal(err)
	}
	if err := d.Binlog.CheckSemiSync(ctx); err == nil {
		t.Error("the server listens for acknowledgements before it has a tail")
	}
	if err := errors.Join(d.MakeWritable(ctx), d.Binlog.CheckSemiSync(ctx)); err != nil {
		t.Error(err)
	}
	file := func() (name string) {
		t.Helper()
		session, end, err := d.Session(ctx)
		if err != nil {
			t.Fatal(err)
		}
		defer end()
		var skip sql.NullString
		if err := session.QueryRowContext(ctx, "SHOW BINARY LOG STATUS").Scan(&name, &skip, &skip, &skip, &skip); err != nil {
			t.Fatal(err)
		}
		return name
	}
	written := file()
	if err := d.Binlog.SetReadOnly(ctx, true); err != nil {
		t.Fatal(err)
	}
	d.releaseCommits(ctx)
	if file() == written {
		t.Error("the next tail has to wait until the server has read everything in " + written)
	}
	if err := d.Binlog.CheckSemiSync(ctx); err == nil {
		t.Error("commits of a read-only server wait")
	}
}

// keepGrant creates grants on routines that do not exist, as an interrupted DROP would leave them.
func keepGrant(t *testing.T, ctx context.Context, s *mysqld.Server) {
	t.Helper()
	session, end, err := s.Session(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer end()
	for _, q := range []string{
		"SET sql_log_bin = 0", "SET GLOBAL super_read_only = OFF",
		"INSERT INTO mysql.procs_priv (host, db, user, routine_name, routine_type, proc_priv) VALUES " +
			"('%', 'd', 'u', 'p', 'PROCEDURE', 'Execute'), ('%', 'd', 'u', 'p', 'FUNCTION', 'Execute')",
		"SET GLOBAL super_read_only = ON",
	} {
		if _, err := session.ExecContext(ctx, q); err != nil {
			t.Fatalf("%s: %v", q, err)
		}
	}
}

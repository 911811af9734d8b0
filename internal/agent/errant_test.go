package agent

import (
	"log/slog"
	"testing"

	"github.com/phxsql/phxsql/internal/cluster/alter"
	"github.com/phxsql/phxsql/internal/cluster/errant"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/consensus/transport"
	"github.com/phxsql/phxsql/internal/harness/memlog"
	"github.com/phxsql/phxsql/internal/harness/mysqltest/managed"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// unconnected is the transport of a node that neither makes nor receives calls.
type unconnected struct{ peers.Transport }

func (unconnected) Handle(string, transport.CallHandler) {}

// A promotion restarts a server that has prepared XA transactions, which discards its binary log.
// An errant transaction that changed no data must not make the server look diverged afterward.
func TestPromotionToleratesErrantTransactionThatChangedNoData(t *testing.T) {
	t.Parallel()
	ctx, logger := t.Context(), slog.New(slog.DiscardHandler)
	s := managed.Open(t, mysqld.Config{MaxConnections: 20})
	keeper, err := errant.New(errant.Options{
		Dir: t.TempDir(), Journal: journal.New(memlog.New(t), journal.Base{}, logger), Binlog: s.Binlog,
		Peers: peers.New(peers.Options{Transport: unconnected{}}), Markers: func() *gtid.Set { return &gtid.Set{} }, Logger: logger,
	})
	if err != nil {
		t.Fatal(err)
	}
	d := &localServer{Server: s, alters: &alter.Follower{}, errant: keeper}
	if err := d.Start(ctx, func(error) {}); err != nil {
		t.Fatal(err)
	}
	session, end, err := s.Session(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer end()
	if err := table.Exec(ctx, session, "SET sql_log_bin = 0", "SET GLOBAL super_read_only = OFF", "CREATE DATABASE d", "CREATE TABLE d.t (a INT PRIMARY KEY)",
		"XA START 'x'", "INSERT INTO d.t VALUES (1)", "XA END 'x'", "XA PREPARE 'x'", "SET GLOBAL super_read_only = ON",
		"SET sql_log_bin = 1", "FLUSH STATUS"); err != nil {
		t.Fatal(err)
	}
	pid := s.PID()
	if err := d.OwnPrepared(ctx); err != nil || s.PID() == pid {
		t.Fatalf("the server was not restarted: %v", err)
	}
	if all, err := s.ExecutedSet(ctx); err != nil || all.Count() != 1 {
		t.Fatalf("the server has executed %v, %v, want one errant transaction", all, err)
	}
	if left, err := d.executed(ctx); err != nil || !left.Empty() {
		t.Errorf("transactions that count as changes: %v, %v", left, err)
	}
}

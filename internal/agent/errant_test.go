package agent

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/alter"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/cluster/verify/errant"
	"github.com/phxsql/phxsql/internal/consensus/transport"
	"github.com/phxsql/phxsql/internal/harness/memlog"
	"github.com/phxsql/phxsql/internal/harness/mysqltest/managed"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// unconnected is the transport of a node that neither makes nor receives calls.
type unconnected struct{ peers.Transport }

func (unconnected) Handle(string, transport.CallHandler) {}

// startWithKeeper starts a read-only server with an errant.Keeper. The Keeper detects errant
// transactions by comparing the server's GTIDs with the given replicated log.
func startWithKeeper(t *testing.T, log *memlog.Log) (*localServer, *journal.Journal) {
	t.Helper()
	logger := slog.New(slog.DiscardHandler)
	d := &localServer{alters: &alter.Follower{}}
	d.Server = managed.Open(t, mysqld.Config{MaxConnections: 20, ReadBinlog: func(content []byte) { d.errant.ReadBinlog(content) }})
	j := journal.New(log, journal.Base{}, logger)
	var err error
	d.errant, err = errant.New(errant.Options{
		Dir: t.TempDir(), Journal: j, Binlog: d.Binlog, Server: d.ServerUUID,
		Peers: peers.New(peers.Options{Transport: unconnected{}}), Markers: func() *gtid.Set { return &gtid.Set{} }, Logger: logger,
	})
	if err == nil {
		err = d.Start(t.Context(), func(error) {})
	}
	if err != nil {
		t.Fatal(err)
	}
	return d, j
}

// A server whose disk was reverted to an earlier state can assign a GTID a second time, to an
// errant transaction. The replicated log has a different transaction with that GTID, or gets one
// later. Replication would skip the log's transaction, so the node must report the reuse.
func TestReusedGTIDCountsAsSkippedTransaction(t *testing.T) {
	t.Parallel()
	ctx, log := t.Context(), memlog.New(t)
	d, j := startWithKeeper(t, log)
	var reports []string
	d.skipped = func(reason string) { reports = append(reports, reason) }
	log.Add(&entry.Value{Kind: entry.Epoch, Epoch: 1, Node: 1})
	var g gtid.GTID
	flush := func() {
		if err := d.Exec(ctx, "flush", "FLUSH STATUS"); err != nil {
			t.Fatal(err)
		}
	}
	commit := func(empty bool) {
		events := queryevent.EmptyTransaction(g, 1, time.Unix(1, 0), 0)
		if !empty {
			events = memlog.Transactions(1, 200, g.GNO).Events
		}
		log.Add(&entry.Value{Kind: entry.Transactions, Epoch: 1, Node: 1, Txns: []entry.Txn{{GTID: g, Size: uint64(len(events))}}, Events: events})
		if err := j.Advance(ctx); err != nil {
			t.Fatal(err)
		}
	}
	poll := func() { _, _ = d.executed(ctx) }
	promote := func() { _ = d.OwnPrepared(ctx) }
	replicate := func() {
		session, end, err := d.Session(ctx)
		if err != nil {
			t.Fatal(err)
		}
		defer end()
		if err := table.Exec(ctx, session, "SET GLOBAL gtid_purged = '+"+g.String()+"'"); err != nil {
			t.Fatal(err)
		}
	}
	rows, empty := func() { commit(false) }, func() { commit(true) }
	for i, c := range []struct {
		name    string
		steps   []func()
		reports int
	}{
		{"the log gets an empty transaction", []func(){flush, poll, empty, poll}, 0},
		{"replication delivers the server's own transaction", []func(){rows, replicate, poll}, 0},
		{"the log already has the GTID", []func(){rows, flush, poll, poll}, 1},
		{"the log gets the GTID later", []func(){flush, poll, rows, poll}, 1},
		{"directly before a promotion", []func(){rows, flush, promote}, 1},
		{"a master's own statement", []func(){promote, flush, rows, poll}, 0},
	} {
		g, reports = gtid.GTID{Source: gtid.Source{UUID: d.ServerUUID()}, GNO: int64(i + 1)}, nil
		for _, step := range c.steps {
			step()
		}
		if len(reports) != c.reports || (c.reports > 0 && !strings.HasSuffix(reports[0], g.String())) {
			t.Errorf("%s: reported %q, want %d reports of %v", c.name, reports, c.reports, g)
		}
	}
}

// During a promotion, a server with prepared XA transactions is restarted, and loses its binary
// log. The binary log is the evidence that an errant transaction changed no data. Even without that
// evidence, the server must not count as diverged afterward.
func TestPromotionToleratesErrantTransactionThatChangedNoData(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	ctx := t.Context()
	d, _ := startWithKeeper(t, memlog.New(t))
	s := d.Server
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
	canceled, cancel := context.WithCancel(ctx)
	cancel()
	if all, err := s.ExecutedSet(ctx); err != nil || d.errant.Without(canceled, all) == nil {
		t.Errorf("a transaction that could not be examined counts as a change (%v)", err)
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

	// An errant FLUSH STATUS must also count as harmless if the server crashes directly after it.
	// Rotate the binary log before the crash, to make the statement's GTID durable.
	err = errors.Join(d.Binlog.DisableSemiSync(ctx), d.Exec(ctx, "flush", "FLUSH STATUS"), d.Binlog.Rotate(ctx), s.Kill(), d.Start(ctx, func(error) {}))
	if all, failed := s.ExecutedSet(ctx); err != nil || failed != nil || all.Count() != 2 {
		t.Fatalf("the server has executed %v, %v, want two errant transactions", all, errors.Join(err, failed))
	}
	if left, err := d.executed(ctx); err != nil || !left.Empty() {
		t.Errorf("transactions that count as changes after a crash: %v, %v", left, err)
	}
}

package source

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/tabledef"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/internal/replication/relay"
	"github.com/phxsql/phxsql/paxos"
)

// maxReplicas limits the connections to a Source. There is only one replica, but a few of its old
// connections may still be closing. Connections above the limit are closed immediately.
const maxReplicas = 16

// divergenceCheckTimeout is how long the Source waits for the local log to catch up, if a replica
// has transactions that the log does not have yet. After the timeout, the Source closes the
// connection, and the replica reconnects.
const divergenceCheckTimeout = 30 * time.Second

// DivergenceError reports that a replica has transactions that are not in the log. The replica must
// be rebuilt.
type DivergenceError struct {
	Extra *gtid.Set
}

func (e *DivergenceError) Error() string {
	return fmt.Sprintf("replica holds transactions that were never chosen: %s; rebuild it from another member", e.Extra.Abbreviated())
}

// Options configures a Source. The method For sets the fields that depend on the replica.
type Options struct {
	User, Password string // the one account that may replicate; see also SetPassword

	// ServerID and ServerUUID identify the cluster's log as a replication source. They are the same
	// on every node, and differ from the ID and UUID of every mysqld.
	ServerID   uint32
	ServerUUID gtid.UUID
	// ServerVersion returns the replica's MySQL release, which can change when it restarts. The source reports it as its own.
	ServerVersion func() string

	// Workers, if not nil, returns how many transactions the replica may apply at a time. That
	// number must not exceed the number of the replica's worker threads; see dump.applier.
	Workers func() (n int, diskBound bool)
	// Batches, if set, lets the source merge consecutive transactions into a single transaction.
	// Merging is active only while BatchedApply returns true.
	Batches      Batches
	BatchedApply func() bool
	// Saturated, if set, reports whether threads are queued for the CPUs. While it returns true,
	// the source forms larger batches.
	Saturated func() bool

	// CaughtUp returns the position that this node's log must reach to be up to date with the
	// cluster, or false if that position is not known yet. Before the journal reaches it, a
	// replica's extra transactions may simply not have arrived in the log, so the source does not
	// report a divergence.
	CaughtUp func() (paxos.Instance, bool)
	// SyncLog, if set, syncs this node's log to disk, including the information about which entries
	// are chosen.
	SyncLog func(ctx context.Context) error
	// Errant, if set, identifies the errant transactions that the replica is allowed to have.
	Errant relay.ErrantFunc
	// OnRefuse, if set, is called when a replica is rejected permanently. Its argument is a
	// *DivergenceError, a *TrimmedError or ErrSkipped. It must not block.
	OnRefuse func(error)
	// OmitSkipped, if set, reports whether an operator has accepted the loss of the row changes
	// that the replica has skipped. If it returns true, the source replaces the skipped
	// transactions with empty transactions, and does not reject the replica with ErrSkipped.
	OmitSkipped func() bool

	// HoldForCheck, if set, is called for each log entry that announces the position at which a
	// consistency check compares the members' data, and receives the announcement's text. At the
	// time of the call, the replica has been sent exactly the transactions before that entry. The
	// source sends nothing more until the function returns, so the function must return within
	// seconds. It reports whether it may have changed the definitions of the replica's tables.
	HoldForCheck func(ctx context.Context, text []byte) (redefined bool)
	// Alters, if set, can run an ALTER TABLE on the replica before the source sends that statement.
	Alters Alters
	// SpatialIndexes, if set, lets the replica apply row changes to tables that have a SPATIAL
	// index but no key.
	SpatialIndexes SpatialIndexes
	// Variables, if set, lets the replica execute DDL with the variables of the master's session.
	Variables Variables
	// EndPartialRevokes, if set, waits until the replica has executed the given GTID set, and then
	// turns partial_revokes off on the replica. The master logs a marker statement when it turns
	// partial_revokes off (see rewrite.RecordsConversion), and the source calls this function
	// before sending the marker.
	EndPartialRevokes func(ctx context.Context, executed string) error
	// Analyze, if set, is called before an ANALYZE TABLE is sent. It waits until the replica has executed the given
	// GTID set, and then does the part of the statement that a read-only server skips.
	Analyze func(ctx context.Context, executed string, q queryevent.Query) error
	// Options, if set, restarts the replica when necessary, so that it executes each transaction
	// with the same mysqld startup options as the master.
	Options ServerOptions
	// Tables, if set, reads the replica's table definitions. Without it, nothing is batched.
	Tables tabledef.Replica

	Logger *slog.Logger
}

// Stats holds the counters of a Source.
type Stats struct {
	Replicas     int    // active dumps
	Dumps        uint64 // dumps started
	Transactions uint64
	Batched      uint64 // transactions that were sent in batches of several
	Batches      uint64
	Bytes        uint64 // total size of the events sent
	Through      paxos.Instance
}

// Source acts as a MySQL replication source. It serves the chosen log entries as its binary log.
type Source struct {
	log        journal.Log
	sendable   limitedLog
	journal    *journal.Journal
	o          Options
	logger     *slog.Logger
	only       []byte // the transaction that is served instead of the log; see ServeTransaction
	renewAfter int    // equals the constant renewAfter, except in tests

	mu        sync.Mutex
	passwords []string // accepted passwords, newest first; at most two

	endGuard atomic.Pointer[context.CancelFunc] // stops the newest dump from hiding or showing SPATIAL indexes; see guardSpatialIndexes

	sentThroughDDL atomic.Pointer[gtid.Set] // the GTIDs sent up to the latest statement or XA transaction; see Source.Settled
	sentXA         atomic.Uint64            // the possible XA transactions that the applier's current workers were sent; see dump.separateFromXA
	handover       atomic.Pointer[handover]

	ids      atomic.Uint32
	replicas atomic.Int64
	dumps    atomic.Uint64
	txns     atomic.Uint64
	batched  atomic.Uint64
	batches  atomic.Uint64
	bytes    atomic.Uint64
	through  atomic.Uint64
}

// New returns a Source that serves the given log, which the journal indexes.
func New(log journal.Log, j *journal.Journal, o Options) *Source {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	s := &Source{log: log, journal: j, o: o, logger: o.Logger, passwords: []string{o.Password}, renewAfter: renewAfter}
	s.sendable.log = log
	s.Limit(NoLimit)
	return s
}

// SetPassword sets a new password for the replication account. The previous password stays valid
// until DiscardOldPasswords is called. A connected replica is not disconnected.
func (s *Source) SetPassword(password string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.passwords[0] != password {
		s.passwords = []string{password, s.passwords[0]}
	}
}

// DiscardOldPasswords discards all passwords except the newest.
func (s *Source) DiscardOldPasswords() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.passwords = s.passwords[:1]
}

func (s *Source) accepted() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.passwords)
}

// Stats returns the source's counters. Stats.Through is the last log position that was sent
// to the most recently connected replica.
func (s *Source) Stats() Stats {
	return Stats{
		Replicas: int(s.replicas.Load()), Dumps: s.dumps.Load(), Transactions: s.txns.Load(), Bytes: s.bytes.Load(),
		Batched: s.batched.Load(), Batches: s.batches.Load(), Through: paxos.Instance(s.through.Load()),
	}
}

// Settled reports whether the replica has no DDL or XA transaction left to apply, given its
// gtid_executed. The result is true if the whole log has been sent to the replica, and the replica
// has executed all DDL and XA transactions in the log.
func (s *Source) Settled(executed *gtid.Set) bool {
	sent := paxos.Instance(s.through.Load()) >= s.log.Chosen()
	defined := s.sentThroughDDL.Load()
	return sent && defined != nil && executed.ContainsSet(defined)
}

// Serve accepts replicas on the listener until ctx is done, and then closes the listener. All
// connections are closed when it returns.
func (s *Source) Serve(ctx context.Context, ln net.Listener) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { _ = ln.Close() })
	defer stop()
	var conns sync.WaitGroup
	defer conns.Wait()
	if s.o.Batches != nil {
		conns.Go(func() { s.o.Batches.Run(ctx) })
	}
	slots := make(chan struct{}, maxReplicas)
	for {
		conn, err := ln.Accept()
		if err != nil {
			if ctx.Err() != nil {
				err = context.Cause(ctx)
			}
			cancel()
			return fmt.Errorf("serve replicas: %w", err)
		}
		select {
		case slots <- struct{}{}:
		default:
			s.logger.Warn("replica_refused", "reason", "too many connections", "limit", maxReplicas)
			_ = conn.Close()
			continue
		}
		conns.Go(func() {
			defer func() { <-slots }()
			s.serveConn(ctx, conn)
		})
	}
}

func (s *Source) serveConn(ctx context.Context, conn net.Conn) {
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()
	w := newFramer(conn, 4096)
	_ = conn.SetDeadline(time.Now().Add(loginTimeout))
	if err := w.accept(s.o.ServerVersion(), s.o.User, s.accepted(), s.ids.Add(1)); err != nil {
		s.logger.Warn("replica_refused", "error", err)
		return
	}
	_ = conn.SetDeadline(time.Time{})
	if err := s.commands(ctx, w); err != nil && ctx.Err() == nil && !errors.Is(err, errRenewed) {
		s.logger.Info("replica_left", "error", err)
	}
}

// commands handles a replica's commands until it disconnects. The dump is always the last command.
func (s *Source) commands(ctx context.Context, w *framer) error {
	var period time.Duration
	for {
		w.seq = 0
		b, err := w.read()
		if err != nil {
			return err
		}
		if len(b) == 0 {
			return fmt.Errorf("empty command: %w", relay.ErrProtocol)
		}
		switch b[0] {
		case wire.ComQuit:
			return nil
		case wire.ComPing, wire.ComRegisterReplica:
			err = w.ok()
		case wire.ComQuery:
			if p, ok := parseHeartbeatPeriod(string(b[1:])); ok {
				period = p
			}
			err = s.query(w, string(b[1:]))
		case wire.ComBinlogDump:
			err = w.fail(1236, "HY000", "this source has no files: set SOURCE_AUTO_POSITION = 1")
		case wire.ComBinlogDumpGTID:
			r, err := relay.ParseDumpRequest(b)
			if err != nil {
				return err
			}
			if s.only != nil {
				return s.newDump(ctx, w, r, period).sendOnly()
			}
			return s.dump(ctx, w, r, period)
		default:
			err = w.fail(1047, "08S01", fmt.Sprintf("command %d is not supported by this source", b[0]))
		}
		if err != nil {
			return err
		}
	}
}

// query handles the queries that a replica sends before it requests the dump.
func (s *Source) query(w *framer, sql string) error {
	text := strings.ToLower(strings.TrimSpace(sql))
	switch {
	case strings.HasPrefix(text, "set "):
		return w.ok()
	case !strings.HasPrefix(text, "select "):
	case strings.Contains(text, "unix_timestamp()"):
		return w.writeResult("UNIX_TIMESTAMP()", strconv.FormatInt(time.Now().Unix(), 10))
	case strings.Contains(text, "@@global.server_id"):
		return w.writeResult("@@GLOBAL.SERVER_ID", strconv.FormatUint(uint64(s.o.ServerID), 10))
	case strings.Contains(text, "@@global.server_uuid"):
		return w.writeResult("@@GLOBAL.SERVER_UUID", s.o.ServerUUID.String())
	case strings.Contains(text, "@@global.gtid_mode"):
		return w.writeResult("@@GLOBAL.GTID_MODE", "ON")
	case strings.Contains(text, "_binlog_checksum"):
		return w.writeResult("@source_binlog_checksum", "CRC32")
	}
	s.logger.Warn("replica_query_unknown", "query", display.Clip(sql, maxQuoted))
	return w.fail(1193, "HY000", "this source serves only replicas and does not support: "+display.Clip(sql, maxQuoted))
}

// parseHeartbeatPeriod finds "heartbeat_period = NANOSECONDS" in a SET.
func parseHeartbeatPeriod(sql string) (time.Duration, bool) {
	_, rest, ok := strings.Cut(strings.ToLower(sql), "heartbeat_period")
	if !ok {
		return 0, false
	}
	rest = strings.TrimLeft(rest, " =")
	end := strings.IndexFunc(rest, func(r rune) bool { return r < '0' || r > '9' })
	if end < 0 {
		end = len(rest)
	}
	n, err := strconv.ParseInt(rest[:end], 10, 64)
	if err != nil {
		return 0, false
	}
	return time.Duration(n), true
}

// checkDivergence returns a *DivergenceError if the replica has transactions that are not in the
// log, other than harmless errant transactions. This node's log may be lagging, so checkDivergence
// reports divergence only after the log has caught up with the cluster.
func (s *Source) checkDivergence(ctx context.Context, set *gtid.Set) error {
	ctx, cancel := context.WithTimeout(ctx, divergenceCheckTimeout)
	defer cancel()
	for {
		if err := s.journal.Advance(ctx); err != nil {
			return err
		}
		through := s.journal.Through()
		if s.journal.Contains(set) {
			return nil
		}
		if need, known := s.o.CaughtUp(); known && through >= need {
			extra := set.Minus(s.journal.Executed())
			harmless, err := s.o.Errant.Harmless(ctx, extra)
			extra.Subtract(harmless)
			if err != nil || extra.Empty() {
				return err
			}
			return &DivergenceError{Extra: extra}
		}
		timer := time.NewTimer(200 * time.Millisecond) // poll, because the result of CaughtUp can change even if the journal does not advance
		select {
		case <-s.journal.Moved(through):
		case <-timer.C:
		case <-ctx.Done():
			timer.Stop()
			return fmt.Errorf("check replica: the log has not caught up: %w", ctx.Err())
		}
		timer.Stop()
	}
}

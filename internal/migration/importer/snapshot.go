package importer

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/phxsql/phxsql/internal/cluster/verify/consistency"
	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

// snapshot is a set of sessions that all see the source server at one binary log position. It is
// started without a lock. The sessions begin their transactions, and the import reads the binary
// log position and gtid_owned before and after, to prove that nothing was committed in between. If
// the proof fails, the import tries again. The import may also pause the source's writers. The
// proof does not depend on that pause, which only makes an attempt more likely to succeed.
type snapshot struct {
	readers    []*Reader
	at         Position
	writePause time.Duration // upper bound on how long writers were paused
	// control is an extra session. It reads binary log positions while the snapshot starts, and the
	// watchdog uses it afterward.
	control *session
	stop    func() // ends the watchdog
	// start begins the transactions whose position is to be proved.
	start func(context.Context) error
	// batch replaces the field start unless it is nil. With a batch, a snapshot may give up readers
	// that have missed the gap between two commits, but it keeps as many as the field least says.
	batch []batchStep
	least int
}

func (s *snapshot) close() {
	s.stop()
	for _, r := range s.readers {
		reconnect.Discard(r.Conn)
	}
	reconnect.Discard(s.control.Conn)
}

const (
	// unpausedAttempts is the number of times that the import tries to start a snapshot without
	// pausing the source's writers. The delay between these attempts is attemptInterval.
	unpausedAttempts = 10
	attemptInterval  = 5 * time.Millisecond
	// pauseInterval is the delay between two pauses of the source's writers. snapshotTimeout is how
	// long the import keeps trying to start a snapshot.
	pauseInterval   = 2 * time.Second
	snapshotTimeout = 10 * time.Minute
	// fullRounds is the number of pauses after which the import accepts a snapshot with fewer readers.
	fullRounds = 3
)

// errBusy means that every attempt at a snapshot overlapped a commit.
var errBusy = errors.New("the source server was committing transactions during every attempt at a consistent snapshot")

// awaitSnapshot starts a snapshot, and retries while the source server is too busy.
func (o *Source) awaitSnapshot(ctx context.Context, n int, notify func(string)) (*snapshot, error) {
	for began, round := time.Now(), 0; ; round++ {
		least := n
		if round >= fullRounds {
			least = 1
		}
		s, err := o.snapshotOfAtLeast(ctx, n, least)
		if err == nil && s.batch != nil && len(s.readers) < n {
			notify(fmt.Sprintf("the source server is so busy that only %d of %d sessions share a snapshot, so the copy is slower", len(s.readers), n))
		}
		if !errors.Is(err, errBusy) {
			return s, err
		}
		if time.Since(began) > snapshotTimeout {
			return nil, hint.Add(err,
				"end prepared XA transactions, stop writes for a second, or import from a replica; except on RDS and Aurora, RELOAD and LOCK TABLES also help")
		}
		notify("retrying: " + err.Error())
		if retry.Sleep(ctx, pauseInterval) != nil {
			return nil, context.Cause(ctx)
		}
	}
}

// snapshot starts a snapshot of the source server, with up to n sessions that read from it. Several
// sessions are used only if it can be proved that they see the same data:
//
//   - For MySQL, the binary log position is the proof. A server without a binary log gets only one
//     session.
//   - For a read-only MariaDB server, copier.confirm later proves that the data has not changed. A
//     writable MariaDB server gets only one session.
func (o *Source) snapshot(ctx context.Context, n int) (*snapshot, error) {
	return o.snapshotOfAtLeast(ctx, n, n)
}

func (o *Source) snapshotOfAtLeast(ctx context.Context, n, least int) (*snapshot, error) {
	if !o.hasPositions() && !o.readOnlyMariaDB() {
		n = 1
	}
	sessions, err := o.sessions(ctx, n+1)
	if err != nil {
		return nil, err
	}
	s := &snapshot{control: sessions[0], stop: func() {}, least: least}
	s.start = s.startReaders
	for _, r := range sessions[1:] {
		s.readers = append(s.readers, newReader(r))
	}
	if o.hasPositions() {
		s.batch, err = o.planBatch(ctx, s.control)
	}
	if err == nil {
		err = o.begin(ctx, s)
	}
	if err == nil {
		err = s.control.identify(ctx)
	}
	if err == nil {
		err = s.each(func(r *Reader) error { return r.verify(ctx, s.control.server) })
	}
	if err != nil {
		s.close()
		return nil, err
	}
	s.stop = s.watch(context.WithoutCancel(ctx))
	return s, nil
}

// hasPositions reports whether a snapshot of the server can be tied to a binary log position. That
// requires a MySQL server with binary logging enabled.
func (o *Source) hasPositions() bool { return o.on("log_bin") && !o.Version.MariaDB }

func (o *Source) begin(ctx context.Context, s *snapshot) error {
	if err := o.beginUnpaused(ctx, s); !errors.Is(err, errBusy) {
		return err
	}
	p, err := o.pauseWriters(ctx, s.control)
	if err != nil {
		return err
	}
	defer func() { s.writePause = p.end() }()
	for {
		if err := o.attempt(ctx, s); !errors.Is(err, errBusy) || p.expired() {
			return err
		}
		_ = retry.Sleep(ctx, time.Millisecond)
	}
}

func (o *Source) beginUnpaused(ctx context.Context, s *snapshot) (err error) {
	for range unpausedAttempts {
		if err = o.attempt(ctx, s); !errors.Is(err, errBusy) {
			break
		}
		_ = retry.Sleep(ctx, attemptInterval)
	}
	return err
}

func (s *snapshot) startReaders(ctx context.Context) error {
	return s.each(func(r *Reader) error {
		if _, err := r.ExecContext(ctx, startSnapshot); err != nil {
			return fmt.Errorf("start a snapshot of the source server: %w", err)
		}
		return nil
	})
}

// attempt starts the readers' transactions. It returns errBusy unless it can prove that the readers
// see exactly the transactions before the position s.at. The proof relies on two facts. First, a
// transaction is written to the binary log before InnoDB commits it. Second, gtid_owned lists the
// transaction's GTID, even an anonymous one, from before that write until after the commit.
// Therefore:
//
//   - If no GTID is owned after the position was read, all transactions before the position are
//     visible.
//   - If the position has not moved since then, no later transaction is visible.
//
// A PhxSQL cluster reports the position of its last committed transaction, not the end of its
// binary log. A transaction can thus be visible before the reported position includes it. To detect
// this, attempt checks for owned GTIDs again after the readers have started.
func (o *Source) attempt(ctx context.Context, s *snapshot) error {
	if !o.hasPositions() {
		return s.start(ctx)
	}
	if s.batch != nil {
		return o.attemptBatches(ctx, s)
	}
	before, err := o.position(ctx, s.control.Conn)
	if err != nil {
		return err
	}
	if err := s.noCommits(ctx); err != nil {
		return err
	}
	var g errgroup.Group
	g.Go(func() error { return s.start(ctx) })
	g.Go(func() error { return s.noPreparedXA(ctx) })
	if err := g.Wait(); err != nil {
		return err
	}
	if before.GTIDs != "" {
		if err := s.noCommits(ctx); err != nil {
			return err
		}
	}
	if s.at, err = o.position(ctx, s.control.Conn); err == nil && s.at != before {
		return errBusy
	}
	return err
}

// each calls f for all readers concurrently.
func (s *snapshot) each(f func(*Reader) error) error {
	var g errgroup.Group
	for _, r := range s.readers {
		g.Go(func() error { return f(r) })
	}
	return g.Wait()
}

// ownersQuery counts the sessions that own a GTID; gtid_owned lists each as uuid:number#session.
const ownersQuery = `SELECT @@GLOBAL.gtid_mode = 'ON', LENGTH(@@GLOBAL.gtid_owned) - LENGTH(REPLACE(@@GLOBAL.gtid_owned, '#', ''))`

// anonymousQuery counts the sessions that own an anonymous GTID.
const anonymousQuery = "SHOW GLOBAL STATUS LIKE 'Ongoing_anonymous_transaction_count'"

// waitingAppliersQuery lists the source's replication applier threads that are waiting in the
// middle of a transaction. Such a thread owns a GTID, but has not written its transaction to the
// binary log.
const waitingAppliersQuery = `SELECT id FROM information_schema.processlist WHERE user = 'system user'
	AND state IN ('Waiting for global read lock', 'Waiting for table metadata lock', 'Waiting for preceding transaction to commit')`

// noCommits returns errBusy if a transaction may be in the binary log but not yet committed.
func (s *snapshot) noCommits(ctx context.Context) error {
	owners, err := s.owners(ctx)
	if err == nil && owners > 0 {
		// Do not count replication appliers that are waiting, because they own a GTID but are not
		// committing. List them, count the GTID owners again, and subtract the listed appliers. If
		// a listed applier commits before the second count, it is subtracted although it was not
		// counted, which could hide another commit. That is safe: the applier's commit moves the
		// binary log position, so the attempt at a snapshot fails anyway.
		var waiting [][]string
		if waiting, err = table.Strings(ctx, s.control, waitingAppliersQuery); len(waiting) > 0 {
			owners, err = s.owners(ctx)
			owners -= len(waiting)
		}
	}
	if err != nil {
		return fmt.Errorf("count the commits in progress on the source server: %w", err)
	}
	if owners != 0 {
		return errBusy
	}
	return nil
}

func (s *snapshot) owners(ctx context.Context) (int, error) {
	var gtidsOnly bool
	var identified, anonymous int
	err := s.control.QueryRowContext(ctx, ownersQuery).Scan(&gtidsOnly, &identified)
	if err == nil && !gtidsOnly {
		err = s.control.QueryRowContext(ctx, anonymousQuery).Scan(new(string), &anonymous)
	}
	return identified + anonymous, err
}

// noPreparedXA returns errBusy if an XA transaction is prepared. The snapshot would miss the rows
// of that transaction: they are not visible yet, although they are in the binary log before the
// snapshot's position.
func (s *snapshot) noPreparedXA(ctx context.Context) error {
	n, err := preparedXA(ctx, s.control.Conn)
	if n > 0 {
		return fmt.Errorf("%w: %d XA transactions are prepared", errBusy, n)
	}
	return err
}

// preparedXA counts prepared XA transactions. It returns 0 if the account may not list them.
func preparedXA(ctx context.Context, conn *sql.Conn) (int, error) {
	prepared, err := table.Strings(ctx, conn, "XA RECOVER")
	if mayNotListXA(err) {
		return 0, nil
	}
	return len(prepared), err
}

func mayNotListXA(err error) bool {
	return wire.HasCode(err, wire.CodeXAResourceManager) || wire.HasCode(err, denied...)
}

const (
	startSnapshot = "START TRANSACTION WITH CONSISTENT SNAPSHOT"
	// setSavepoint is a statement that sets a savepoint before a snapshot has read any table.
	// Rolling back to that savepoint releases the session's metadata locks.
	setSavepoint = "SAVEPOINT phxsql_untouched"
)

// releaseTables releases the metadata locks of a session and keeps its snapshot.
func releaseTables(ctx context.Context, conn *sql.Conn) error {
	if _, err := conn.ExecContext(ctx, "ROLLBACK TO "+setSavepoint); err != nil {
		return &snapshotLostError{fmt.Errorf("release the metadata locks of a snapshot: %w", err)}
	}
	return nil
}

// StartSnapshot starts a snapshot with one reader. The caller must call the returned function to
// close the snapshot. Unlike Copy, StartSnapshot does not retry if the source server is too busy.
func (o *Source) StartSnapshot(ctx context.Context) (reader *Reader, at Position, end func(), err error) {
	s, err := o.snapshot(ctx, 1)
	if err != nil {
		return nil, at, nil, err
	}
	return s.readers[0], s.at, s.close, nil
}

// LocateSnapshot returns the position of a snapshot that start begins in the caller's own session. It calls
// start once for each attempt. If the source's writers are too busy, it fails, or pauses them if mayPause is set.
// It returns the length of that pause even with an error.
func (o *Source) LocateSnapshot(ctx context.Context, mayPause bool, start func(context.Context) error) (Position, time.Duration, error) {
	sessions, err := o.sessions(ctx, 1)
	if err != nil {
		return Position{}, 0, err
	}
	s := &snapshot{control: sessions[0], stop: func() {}, start: start}
	defer s.close()
	begin := o.beginUnpaused
	if mayPause {
		begin = o.begin
	}
	err = begin(ctx, s)
	return s.at, s.writePause, err
}

// StartReplicaSnapshot starts a snapshot on a server that replicates from the source server. The
// replication applier of that server must be idle.
func StartReplicaSnapshot(ctx context.Context, replica *sql.Conn) error {
	if err := table.Exec(ctx, replica, consistency.Settings, startSnapshot, setSavepoint); err != nil {
		return fmt.Errorf("start a snapshot to compare rows: %w", err)
	}
	return nil
}

package importer

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

// Options configure a copy.
type Options struct {
	// Workers is the number of sessions that copy rows concurrently.
	Workers int
	// Verify compares all rows by checksum after they are written. CopyOnly implies it.
	Verify bool
	// LeaveOut lets the copy continue without the views and stored programs that the cluster
	// rejects.
	LeaveOut bool
	// CopyOnly means that no replication follows, so the copy ends the import. RunEvents then
	// enables the events that are running on the source server.
	CopyOnly, RunEvents bool
	// Trial permits a snapshot of data that keeps changing; see copier.confirm.
	Trial bool
	// SkipVirtual omits the comparison of virtual generated columns.
	SkipVirtual bool
	// Rate limits the bytes of rows that are written per second; 0 means no limit.
	Rate int64
	// CheckMembers, if set, makes the given tables on all members equal to the master's. They have
	// stored generated columns, which each member computes itself.
	CheckMembers func(ctx context.Context, tables []string) error
	// PriorCutover is stored as Record.PriorCutover.
	PriorCutover time.Time
	// OnProgress is called every second with the current progress.
	OnProgress func(Progress)
	// OnMessage receives messages for the operator.
	OnMessage func(string)
}

// Progress is the state of a running copy.
type Progress struct {
	Rows, About int64 // rows in the cluster so far, and the estimated total
	Bytes       int64 // bytes written so far
	Round       int
}

// Result describes a completed copy.
type Result struct {
	Position Position `json:"position"`
	Tables   int      `json:"tables"`
	Rows     int64    `json:"rows"`
	// Same is the number of rows that were not written because the cluster already had them. Those
	// rows came from an earlier import, or from an earlier attempt of this copy.
	Same int64 `json:"same_rows"`
	// WritePause is the longest time for which writes on the source server were paused to start a
	// snapshot. Failed attempts at a snapshot are not counted.
	WritePause time.Duration `json:"-"`
	// Locked lists the accounts that need a new password. LeftOut lists the objects that the
	// cluster rejected.
	Locked  []string `json:"locked_accounts,omitempty"`
	LeftOut []string `json:"left_out,omitempty"`
}

const (
	// maxRounds limits the number of snapshots that one copy takes.
	maxRounds = 20
	// roundPause is how long a copy waits before it tries again with a new snapshot of the source.
	roundPause = 3 * time.Second
)

// copier is the state of one copy.
type copier struct {
	o             Options
	source        *Source
	to            *Cluster
	main          *reconnect.Session
	creator       *objectCreator
	done          counter
	throttle      throttle
	generated     []string // the tables with stored generated columns
	estimatedRows int64    // estimated number of rows in all tables
	tables        []catalog.TableStatus
	creates       map[table.Name]string // the CREATE TABLE statement of each table
	round         int
	unstable      int // number of rounds in which a nontransactional table changed
	res           Result
}

// Copy copies a consistent snapshot of the source server. After an interruption, another call
// resumes the copy, even with a different filter. Beside live data, a copy that fails or is
// canceled removes what it has created instead.
func Copy(ctx context.Context, source *Source, to *Cluster, o Options) (Result, error) {
	// Rows are compared before a cut-over, but nothing follows a copy without replication.
	o.Verify = o.Verify || o.CopyOnly || source.Version.MariaDB || source.Beside != nil
	c := &copier{o: o, source: source, to: to, main: to.session("0"), throttle: throttle{rate: o.Rate}}
	defer c.main.Close()
	if err := c.main.Retry(ctx, "connect to the cluster", func(*sql.Conn) error { return nil }); err != nil {
		return c.res, err
	}
	record, err := c.begin(ctx)
	if err != nil {
		return c.res, err
	}
	if err := reopenDatabases(ctx, c.main); err != nil {
		return c.res, err
	}
	c.creator = &objectCreator{to: c.main, record: record}
	err = c.end(ctx, c.run(ctx))
	return c.res, err
}

// run stores the record, and repeats rounds until one of them keeps its snapshot to the end.
func (c *copier) run(ctx context.Context) error {
	if err := c.creator.record.write(ctx, c.main); err != nil {
		return err
	}
	for c.round = 1; ; c.round++ {
		err := c.runRound(ctx)
		if err != nil && ctx.Err() != nil {
			return context.Cause(ctx) // return the cause of the cancellation, because err is only a consequence of the cancellation
		}
		if !isSnapshotLost(err) || c.round == maxRounds {
			return err
		}
		c.o.OnMessage("continuing with a new snapshot; unchanged rows are not copied again: " + err.Error())
		if retry.Sleep(ctx, roundPause) != nil {
			return context.Cause(ctx)
		}
	}
}

// begin returns the Record, which tracks the progress of the import.
// If an interrupted copy has left a Record, begin reuses it. It fails if that Record is of an
// import from another source server.
func (c *copier) begin(ctx context.Context) (*Record, error) {
	check := c.to.session("check")
	defer check.Close()
	if err := dropScratch(ctx, check); err != nil {
		return nil, err
	}
	r, err := c.to.ReadRecord(ctx)
	if err != nil {
		return nil, err
	}
	source := c.source.id()
	if r != nil && r.Source != source && !c.source.hasExecuted(r.InitialGTIDs) {
		return nil, hint.Add(fmt.Errorf("the cluster has an unfinished import from another server, %s", r.Address),
			"'phxsql import abort --remove' removes what it has copied")
	}
	if r == nil {
		r = &Record{created: map[catalog.ID]string{}}
	}
	r.Source = source
	r.Address = c.source.address
	r.InitialGTIDs = c.source.executed()
	r.Position = nil
	r.Kept = nil
	r.PriorCutover = c.o.PriorCutover
	return r, nil
}

// runRound runs one round of the copy, which uses a single snapshot of the source server.
func (c *copier) runRound(ctx context.Context) error {
	before, err := c.readNontransactional(ctx)
	if err != nil {
		return lostIfTransient(err)
	}
	all, s, err := c.snapshotWithDefinitions(ctx)
	if err != nil {
		return lostIfTransient(err)
	}
	defer s.close()
	tables := byKind(all, catalog.Table)
	c.res = Result{WritePause: max(c.res.WritePause, s.writePause), Tables: len(tables)}
	c.generated = nil
	c.done.rows.Store(0)
	c.done.same.Store(0)
	c.creator.failed = nil
	if both, err := c.creator.existing(ctx, all); err != nil || len(both) > 0 {
		return errors.Join(err, collision(both))
	}
	if err := c.estimate(ctx, s, tables); err != nil {
		return err
	}
	if err := c.creator.prepare(ctx, all); err != nil {
		return err
	}
	if len(c.creator.failed) > 0 && !c.o.LeaveOut {
		return rejected(c.creator.failed, rejectedObjectsHint)
	}
	master, err := c.master(ctx)
	if err != nil {
		return err
	}
	err = c.copyRows(ctx, s)
	s.close() // close early, so that the source server can purge old row versions again
	if err == nil {
		err = c.verifyNontransactional(ctx, before)
	}
	if err != nil {
		return c.lostIfAltered(ctx, tables, err)
	}
	if err := c.indexes(ctx, tables); err != nil {
		return err
	}
	c.res.Rows, c.res.Same = c.done.rows.Load(), c.done.same.Load()
	if err := c.spreadGenerated(ctx, master); err != nil {
		return err
	}
	if err := c.finish(ctx, all, s.at); err != nil || (!c.source.Version.MariaDB && c.source.Beside == nil) {
		return err
	}
	return c.confirm(ctx, all)
}

// lostIfTransient wraps a transient error of the source server, such as a lost connection, in a
// snapshotLostError. This makes the copy try again with a new snapshot. Other errors are returned
// unchanged.
func lostIfTransient(err error) error {
	if isTransient(err) && !errors.Is(err, errUnreadable) && !errors.Is(err, errBusy) {
		return &snapshotLostError{err}
	}
	return err
}

// lostIfAltered checks whether an error of the copy may be due to DDL on the source. If a table
// definition has changed since the snapshot started, it returns a snapshotLostError, which makes
// the copy try again with a new snapshot. The check is needed because MySQL reports
// ER_TABLE_DEF_CHANGED only after some DDL, and not, for example, after a column was renamed.
func (c *copier) lostIfAltered(ctx context.Context, tables []Object, failure error) error {
	if !isSnapshotLost(failure) {
		if now, err := c.source.definitions(ctx); err == nil && checksumAll(byKind(now, catalog.Table)) != checksumAll(tables) {
			return &snapshotLostError{failure}
		}
	}
	return failure
}

func collision(names []string) error {
	if len(names) == 0 {
		return nil
	}
	return hint.Add(errors.New("the cluster already has objects with these names: "+strings.Join(names, ", ")), "they were not changed; rename or drop them")
}

// finish completes the copy after the rows are in the cluster. It sets the AUTO_INCREMENT counters,
// creates the triggers and accounts, and stores the snapshot's binary log position in the Record.
func (c *copier) finish(ctx context.Context, all []Object, at Position) error {
	if err := c.creator.advanceCounters(ctx, byKind(all, catalog.Table)); err != nil {
		return err
	}
	if err := c.creator.createObjects(ctx, byKind(all, catalog.Trigger)); err != nil {
		return err
	}
	var err error
	if c.res.Locked, err = c.creator.accounts(ctx, byKind(all, kindAccount)); err != nil {
		return err
	}
	c.res.LeftOut, c.res.Position = c.creator.failed, at
	r := c.creator.record
	r.Position, r.Events = &at, nil
	for _, e := range byKind(all, catalog.Event) {
		if e.IsEnabled() && c.source.on("event_scheduler") {
			r.Events = append(r.Events, e.Schema+"."+e.Name)
		}
	}
	err = c.main.Retry(ctx, "list the objects of the cluster", func(conn *sql.Conn) error {
		unrecorded, _, err := r.changes(ctx, conn)
		r.Kept = []string{}
		for _, p := range unrecorded {
			r.Kept = append(r.Kept, keptKey(p))
		}
		return err
	})
	if err != nil {
		return err
	}
	return r.write(ctx, c.main)
}

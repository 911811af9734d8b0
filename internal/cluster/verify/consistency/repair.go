package consistency

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// RepairSettings is the statement that prepares a session for a repair. It turns off foreign key
// checks, so that writing the master's rows triggers no cascades. It also sets short lock timeouts,
// because replication is paused during a repair. The session must first execute the statement in
// the constant Settings.
const RepairSettings = `SET SESSION foreign_key_checks = OFF, unique_checks = ON, innodb_lock_wait_timeout = 1, lock_wait_timeout = 1,
	sql_safe_updates = OFF, transaction_isolation = 'READ-COMMITTED'`

// Master provides the master's rows for a round. Chunks are identified by their index in the round.
type Master interface {
	// Sums returns the master's checksum for each row of a chunk; see RowChecksums.
	Sums(ctx context.Context, chunk int) (RowSums, error)
	// Rows returns the master's encoded rows that have the given checksums; see the function Rows.
	Rows(ctx context.Context, chunk int, sums []uint64) ([]byte, error)
}

// Repair replaces the differing rows in the given chunks with the master's rows. Both servers must
// be at the same log position, and the local server must have no other writers. Chunks that are not
// done by the deadline are postponed.
//
// An error means that the session is lost and its open transaction is rolled back. The caller must
// then execute the statements that Repair last passed to Safeguards.StoreRecovery, which for
// example recreate dropped triggers. If the error is errTimeout (the repair took too long), the
// returned Result is still valid.
func Repair(ctx context.Context, s Session, chunks []Chunk, from Master, until time.Time, guards Safeguards) (Result, error) {
	res := Result{Sums: make([]Sum, len(chunks)), Repaired: map[int]Repaired{}}
	var lost error
	for i := range chunks {
		r := repair{s: s, from: from, at: i, chunk: chunks[i], guards: guards}
		switch {
		case chunks[i].Rule != "" && !chunks[i].repairable():
			res.Sums[i] = Sum{Unknown: notRepairable}
			continue
		case time.Now().After(until):
			res.Sums[i] = Sum{Unknown: "the time limit was reached"}
			res.Repaired[i] = Repaired{Later: res.Sums[i].Unknown}
			continue
		}
		sum, done, err := r.run(ctx)
		if err != nil && ctx.Err() != nil {
			sum = (Sum{Unknown: errTimeout.Error()})
			if done == (Repaired{}) {
				done = Repaired{Later: errTimeout.Error(), Large: true}
			}
			until, err = time.Time{}, nil // the session is lost, so the remaining chunks are postponed
			lost = errTimeout
		}
		if err != nil {
			return res, err
		}
		res.Sums[i] = sum
		if done != (Repaired{}) {
			res.Repaired[i] = done
		}
	}
	return res, lost
}

// errTimeout means that a repair was aborted and should be retried with smaller chunks.
var errTimeout = errors.New("it takes longer than replication may be paused")

// repair is the state of the repair of one chunk.
type repair struct {
	s            Session
	from         Master
	at           int
	chunk        Chunk
	local        extent
	masterCounts map[uint64]int // the master's number of rows for each checksum
	guards       Safeguards
	verb         table.Verb // the statement that writes the master's rows
}

// run makes the chunk match the master's. It changes rows in one transaction, or not at all.
func (r *repair) run(ctx context.Context) (Sum, Repaired, error) {
	if r.chunk.Rule != "" {
		return r.runOnObjects(ctx)
	}
	master, err := r.from.Sums(ctx, r.at)
	if err != nil {
		why := fmt.Sprintf("the master's rows cannot be read: %v", err)
		return Sum{Unknown: why}, Repaired{Later: why}, ctx.Err()
	}
	redefined, err := r.redefine(ctx, master)
	if err != nil && ctx.Err() != nil {
		return Sum{}, Repaired{Failed: "ALTER TABLE with the master's expressions: " + errTimeout.Error()}, err
	}
	if err != nil {
		return repairOutcome(Sum{}, err)
	}
	own, err := RowChecksums(ctx, r.s, r.chunk)
	if err != nil {
		return Sum{}, Repaired{}, err
	}
	if done, final := withoutCopying(own.Sum, master.Sum, redefined); final {
		return own.Sum, done, nil
	}
	r.masterCounts = r.count(master)
	rows, err := r.copyRows(ctx, r.count(own))
	if err == nil {
		return master.Sum, Repaired{Rows: rows}, nil
	}
	return repairOutcome(own.Sum, err)
}

// transientErrors are the server errors that are unrelated to the rows: lock conflicts, a full disk
// or log, and interrupted statements.
var transientErrors = []uint16{
	wire.CodeDiskFull, wire.CodeTableFull, wire.CodeLockWaitTimeout, wire.CodeDeadlock, wire.CodeInterrupted,
	wire.CodeQueryTimeout, wire.CodeLockNowait,
}

var (
	errStillDiffers = errors.New("the rows still differ from the master's after they were rewritten")
	errMaster       = errors.New("cannot read the master's rows")
	errInService    = errors.New("cannot take the member out of service")
)

// count returns the number of rows with each checksum.
func (r *repair) count(sums RowSums) map[uint64]int {
	n := map[uint64]int{}
	for _, s := range decodeSums(sums.Each, r.chunk.Checksum) {
		n[s]++
	}
	return n
}

// differ returns the row checksums for which the local server and the master have different numbers
// of rows.
func (r *repair) differ(own map[uint64]int) []uint64 {
	var list []uint64
	for s, n := range own {
		if r.masterCounts[s] != n {
			list = append(list, s)
		}
	}
	for s := range r.masterCounts {
		if own[s] == 0 {
			list = append(list, s)
		}
	}
	slices.Sort(list)
	return list
}

// copyRows replaces the differing rows with the master's. It returns the number of rows removed or
// written, whichever is larger.
func (r *repair) copyRows(ctx context.Context, own map[uint64]int) (count uint64, err error) {
	if r.local, _, err = extentOf(ctx, r.s, r.chunk); err != nil {
		return 0, err
	}
	if err := r.begin(); err != nil {
		return 0, err
	}
	sums := r.differ(own)
	rows, err := r.fetch(ctx, slices.DeleteFunc(slices.Clone(sums), func(s uint64) bool { return r.masterCounts[s] == 0 }))
	if err != nil {
		return 0, err
	}
	groups, err := table.NewPlanner(r.local.Definition).Plan(ctx, r.s, rows)
	if err != nil {
		return 0, err
	}
	for _, s := range sums {
		count += uint64(own[s])
	}
	if r.verb, err = r.keepRows(ctx, slices.DeleteFunc(sums, func(s uint64) bool { return own[s] == 0 }), rows); err != nil {
		return 0, err
	}
	return max(count, uint64(len(rows))), r.withoutTriggers(ctx, func() error { return r.rewrite(ctx, own, groups) })
}

// begin takes this member out of service, so that it serves no reads while its rows are being
// repaired. It must be called before each change to the table.
func (r *repair) begin() error {
	if err := r.guards.Begin(r.chunk.Table); err != nil {
		return fmt.Errorf("%w: %w", errInService, err)
	}
	return nil
}

// sumsPerRequest is the maximum number of row checksums in one request for the master's rows. It
// keeps the request within the size limit of a peer call.
const sumsPerRequest = 300_000

// fetch returns the master's rows that have one of the given checksums.
func (r *repair) fetch(ctx context.Context, sums []uint64) ([]table.Row, error) {
	var encoded []byte
	for part := range slices.Chunk(sums, sumsPerRequest) {
		b, err := r.from.Rows(ctx, r.at, part)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", errMaster, err)
		}
		encoded = append(encoded, b...)
	}
	return decodeRows(encoded, r.chunk.Checksum, len(r.local.Stored()))
}

// rewrite replaces the differing rows with the master's, normally in one transaction.
//
// The values of generated columns can depend on session settings, such as div_precision_increment.
// The master's rows are therefore divided into groups, by the settings that reproduce their
// generated values. Switching to another group's settings can require FLUSH TABLES, which causes an
// implicit commit. In that case, the first transaction writes all rows, and each further
// transaction corrects the generated columns of one group.
func (r *repair) rewrite(ctx context.Context, own map[uint64]int, groups []table.Group) (err error) {
	flush := "FLUSH LOCAL TABLES " + name(r.chunk.Table)
	defer func() { err = errors.Join(err, table.Group{}.Reopen(ctx, r.s, r.local.Definition, flush)) }()
	for i, g := range groups {
		if err := g.Reopen(ctx, r.s, r.local.Definition, flush); err != nil {
			return err
		}
		err := r.transaction(ctx, func() (err error) {
			if err := r.remove(ctx, own, i > 0); err != nil {
				return err
			}
			own, err = r.insert(ctx, own, groups)
			if err == nil && !maps.Equal(own, r.masterCounts) && (i == len(groups)-1 || !r.local.UsesDivision()) {
				return errStillDiffers
			}
			return err
		})
		if err != nil || maps.Equal(own, r.masterCounts) {
			return err
		}
	}
	return errStillDiffers
}

const rollbackLimit = 2 * time.Second

// transaction runs f, and commits if f succeeds. It turns off autocommit, because START TRANSACTION
// would release table locks.
func (r *repair) transaction(ctx context.Context, f func() error) error {
	if err := r.exec(ctx, "SET SESSION autocommit = OFF"); err != nil {
		return err
	}
	if err := f(); err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), rollbackLimit)
		defer cancel()
		return errors.Join(err, table.Exec(ctx, r.s, "ROLLBACK", "SET SESSION autocommit = ON"))
	}
	return table.Exec(ctx, r.s, "COMMIT", "SET SESSION autocommit = ON")
}

// removeStep is the number of row checksums per DELETE statement. Each statement scans the whole
// chunk.
const removeStep = 50_000

// remove deletes the local rows that differ from the master's. It updates the map own, which counts
// the local rows for each row checksum.
//
// A table without a unique key can hold duplicate rows, for example three copies of a row of which
// the master has two. By default, remove deletes all three copies, because that is faster. If
// surplusOnly is true, it deletes only the extra copy.
func (r *repair) remove(ctx context.Context, own map[uint64]int, surplusOnly bool) error {
	remove := func(sums []uint64, limit string) error {
		f := r.local.having(sums)
		return r.exec(ctx, "DELETE FROM "+name(r.chunk.Table)+" WHERE "+f.Where+limit, f.Args...)
	}
	var all []uint64
	for sum, n := range own {
		switch want := r.masterCounts[sum]; {
		case want == 0 || (n != want && !surplusOnly):
			all, own[sum] = append(all, sum), 0
		case n > want:
			if err := remove([]uint64{sum}, " LIMIT "+strconv.Itoa(n-want)); err != nil {
				return err
			}
			own[sum] = want
		}
	}
	for part := range slices.Chunk(all, removeStep) {
		if err := remove(part, ""); err != nil {
			return err
		}
	}
	return nil
}

// insert writes the master's rows that are missing locally. It returns a map from each row checksum
// to the number of local rows that now have that checksum. If a local row conflicts with a new row
// on a unique key, the local row is replaced. That local row must be wrong: the master has the new
// row, so the unique key rules out that the master also has the local row.
func (r *repair) insert(ctx context.Context, own map[uint64]int, groups []table.Group) (map[uint64]int, error) {
	for _, g := range groups {
		var missing []table.Row
		for _, row := range g.Rows {
			if sum := decodeSum(row[len(row)-1]); own[sum] < r.masterCounts[sum] {
				missing = append(missing, row)
				own[sum]++
			}
		}
		g.Rows = missing
		if err := g.Write(ctx, r.s, r.local.Definition, r.verb); err != nil {
			return nil, fmt.Errorf("repair %v: %w", r.chunk.Table, err)
		}
	}
	now, err := RowChecksums(ctx, r.s, r.chunk)
	return r.count(now), err
}

func (r *repair) exec(ctx context.Context, query string, args ...any) error {
	if _, err := r.s.ExecContext(ctx, query, args...); err != nil {
		return fmt.Errorf("repair %v: %w", r.chunk.Table, err)
	}
	return nil
}

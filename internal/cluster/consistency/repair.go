package consistency

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/mysql/sqltext"
)

// RepairSettings are what a session needs, on top of Settings, to write the master's rows
// as they are: nothing follows from them, and values that the present mode would refuse are
// taken. A row that a member's readers or a prepared transaction have locked is not waited
// for long, because replication stands still meanwhile.
const RepairSettings = `SET SESSION foreign_key_checks = OFF, unique_checks = ON, innodb_lock_wait_timeout = 1, lock_wait_timeout = 1,
	sql_mode = 'NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES', sql_safe_updates = OFF, transaction_isolation = 'READ-COMMITTED'`

// Master is where a member reads the master's rows of a round. Pieces are named by their
// place in the round.
type Master interface {
	// Sums returns what SumEach does on the master.
	Sums(ctx context.Context, piece int) (RowSums, error)
	// Rows returns what Rows does on the master.
	Rows(ctx context.Context, piece int, sums []uint32) ([]byte, error)
}

// Repair gives the server of a session the master's rows in those pieces where its own
// are others. Both servers stand at the same place of the log, and nobody else writes in
// this one. What is not done when the time is over comes later; an error says that the
// session is lost, and that the transaction under way is undone. What promise was last
// called with must be executed then. With errLong the result counts all the same.
//
// Rows are compared by their checksums alone, as many as there are of each: so it does not
// matter whether a table has a key, or what the key is.
func Repair(ctx context.Context, s Session, pieces []Piece, from Master, until time.Time, promise func(statements []string) error) (Result, error) {
	res := Result{Sums: make([]Sum, len(pieces)), Repaired: map[int]Repaired{}}
	var lost error
	for i := range pieces {
		r := repair{s: s, from: from, at: i, piece: pieces[i], promise: promise}
		switch {
		case pieces[i].Rule != "":
			res.Sums[i] = Sum{Unknown: "it is no piece of rows"}
			continue
		case time.Now().After(until):
			res.Sums[i] = Sum{Unknown: "there was no time left"}
			res.Repaired[i] = Repaired{Later: res.Sums[i].Unknown}
			continue
		}
		sum, done, err := r.run(ctx)
		if err != nil && ctx.Err() != nil {
			if sum = (Sum{Unknown: errLong.Error()}); done == (Repaired{}) {
				done = Repaired{Later: errLong.Error(), Large: true}
			}
			until, err = time.Time{}, nil // the session is lost: the rest comes later
			lost = errLong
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

// errLong says that a repair was given up, for smaller pieces to be tried.
var errLong = errors.New("it takes longer than replication may stand still")

// repair is that of one piece.
type repair struct {
	s       Session
	from    Master
	at      int
	piece   Piece
	here    extent
	truth   map[uint32]int // how often the master has rows of each checksum
	promise func(statements []string) error
	found   []string // assignments of variables with which the server computes what the master has
}

// run makes the piece the master's in one transaction, or leaves it as it is.
func (r *repair) run(ctx context.Context) (Sum, Repaired, error) {
	master, err := r.from.Sums(ctx, r.at)
	if err != nil {
		why := fmt.Sprintf("the master's rows cannot be read: %v", err)
		return Sum{Unknown: why}, Repaired{Later: why}, ctx.Err()
	}
	redefined, err := r.redefine(ctx, master)
	if err != nil && ctx.Err() != nil {
		return Sum{}, Repaired{Failed: "ALTER TABLE with the master's expressions: " + errLong.Error()}, err
	}
	if err != nil {
		return r.outcome(Sum{}, err)
	}
	own, err := SumEach(ctx, r.s, r.piece)
	if err != nil {
		return Sum{}, Repaired{}, err
	}
	switch {
	case redefined && own.Sum.same(master.Sum):
		return own.Sum, Repaired{Rows: own.Sum.Rows}, nil
	case own.Sum.same(master.Sum) || own.Sum.Unknown != "" || master.Sum.Unknown != "":
		return own.Sum, Repaired{}, nil
	case own.Sum.Missing || master.Sum.Missing:
		return own.Sum, Repaired{Failed: "the table is not there on both members"}, nil
	case own.Sum.Shape != master.Sum.Shape:
		return own.Sum, Repaired{Failed: "its columns are not the master's"}, nil
	}
	r.truth = count(master.list())
	var rows uint64
	err = r.untriggered(ctx, func() (err error) { rows, err = r.within(ctx, count(own.list())); return err })
	if err == nil {
		return master.Sum, Repaired{Rows: rows}, nil
	}
	return r.outcome(own.Sum, err)
}

// outcome tells what an error means for the piece, or returns it: the session is lost.
func (r *repair) outcome(own Sum, err error) (Sum, Repaired, error) {
	var refused *mysql.MySQLError
	switch {
	case errors.Is(err, errLarge):
		return own, Repaired{Later: errLarge.Error(), Large: true}, nil
	case errors.As(err, &refused) && passing[refused.Number], errors.Is(err, errMaster):
		return Sum{Unknown: err.Error()}, Repaired{Later: err.Error()}, nil
	case errors.As(err, &refused), errors.Is(err, errNotTaken):
		return own, Repaired{Failed: err.Error()}, nil
	}
	return own, Repaired{}, err
}

// passing are the errors of a server that say nothing about the rows: somebody else holds a
// lock, a disk or a log is full, the statement was ended.
var passing = map[uint16]bool{1021: true, 1114: true, 1205: true, 1213: true, 1317: true, 3024: true, 3572: true}

var (
	errNotTaken = errors.New("the server does not make the master's rows of what it is given")
	errMaster   = errors.New("the master does not give its rows")
)

func count(sums []uint32) map[uint32]int {
	n := map[uint32]int{}
	for _, s := range sums {
		n[s]++
	}
	return n
}

// differ are the checksums of which there are not as many rows as on the master.
func (r *repair) differ(own map[uint32]int) []uint32 {
	var list []uint32
	for s, n := range own {
		if r.truth[s] != n {
			list = append(list, s)
		}
	}
	for s := range r.truth {
		if own[s] == 0 {
			list = append(list, s)
		}
	}
	slices.Sort(list)
	return list
}

// within repairs in a transaction, and returns how many rows were others: removed, or taken
// from the master, whichever are more. Columns that the server computes may need further
// transactions; see computed.go.
func (r *repair) within(ctx context.Context, own map[uint32]int) (rows uint64, err error) {
	if r.here, _, err = extentOf(ctx, r.s, r.piece); err != nil {
		return 0, err
	}
	sums := r.differ(own)
	b, err := r.from.Rows(ctx, r.at, slices.DeleteFunc(slices.Clone(sums), func(s uint32) bool { return r.truth[s] == 0 }))
	if errors.Is(err, errLarge) {
		return 0, err
	}
	if err != nil {
		return 0, fmt.Errorf("%w: %w", errMaster, err)
	}
	list, err := decodeRows(b, len(r.here.cols))
	if err != nil {
		return 0, err
	}
	for _, s := range sums {
		rows += uint64(own[s])
	}
	rows = max(rows, uint64(len(list)))
	for range maxSettings + 1 {
		if sums, err = r.replace(ctx, sums, list); err != nil || len(sums) == 0 {
			break
		}
		list = among(list, sums)
		err = r.reopen(ctx, r.found)
	}
	if len(sums) > 0 && err == nil {
		err = errNotTaken
	}
	if r.found != nil { // nobody else is to compute like that
		err = errors.Join(err, r.reopen(ctx, nil))
	}
	return rows, err
}

// among are the rows that have one of some checksums, which are sorted.
func among(list []given, sums []uint32) []given {
	return slices.DeleteFunc(slices.Clone(list), func(g given) bool { _, found := slices.BinarySearch(sums, g.sum); return !found })
}

const rollbackLimit = 2 * time.Second

// replace puts rows in the place of those with some checksums, in one transaction. It
// returns the checksums that are still not the master's: of rows of which the server has to
// compute something in another way, with the settings that it has found for the first one.
func (r *repair) replace(ctx context.Context, sums []uint32, list []given) (left []uint32, err error) {
	if err := r.exec(ctx, "SET SESSION autocommit = OFF"); err != nil { // START TRANSACTION would unlock tables
		return nil, err
	}
	defer func() {
		if err != nil {
			undo, cancel := context.WithTimeout(context.WithoutCancel(ctx), rollbackLimit)
			defer cancel()
			_, lost := r.s.ExecContext(undo, "ROLLBACK")
			_, too := r.s.ExecContext(undo, "SET SESSION autocommit = ON")
			err = errors.Join(err, lost, too)
		}
	}()
	if err := r.remove(ctx, sums); err != nil {
		return nil, err
	}
	if err := r.compute(ctx, r.found); err != nil {
		return nil, err
	}
	if err := r.insert(ctx, name(r.here.Table), list); err != nil {
		return nil, err
	}
	if err := r.compute(ctx, nil); err != nil {
		return nil, err
	}
	now, err := SumEach(ctx, r.s, r.piece)
	if err != nil {
		return nil, err
	}
	if left = r.differ(count(now.list())); len(left) > 0 {
		wrong := among(list, left)
		if len(wrong) == 0 || !slices.ContainsFunc(r.here.cols, func(c column) bool { return c.generated }) {
			return nil, errNotTaken
		}
		if err := r.findSettings(ctx, wrong[0]); err != nil {
			return nil, err
		}
	}
	if err := r.exec(ctx, "COMMIT"); err != nil {
		return nil, err
	}
	return left, r.exec(ctx, "SET SESSION autocommit = ON")
}

// removeStep is how many checksums one DELETE names.
const removeStep = 5000

func (r *repair) remove(ctx context.Context, sums []uint32) error {
	for part := range slices.Chunk(sums, removeStep) {
		err := r.exec(ctx, "DELETE FROM "+name(r.here.Table)+" WHERE "+r.here.where+" AND "+rowSum(r.here.cols)+" IN ("+decimals(part)+")", r.here.args...)
		if err != nil {
			return err
		}
	}
	return nil
}

// The limits of one REPLACE.
const (
	stepRows  = 500
	stepBytes = 4 << 20
	stepArgs  = 60_000 // the protocol has 65,535
)

// insert writes rows. Where another row has the same unique key, that row is none of the
// master's: it goes.
func (r *repair) insert(ctx context.Context, table string, list []given) error {
	var columns, values []string
	for _, c := range r.here.cols {
		if !c.generated {
			columns, values = append(columns, sqltext.Name(c.name)), append(values, c.write())
		}
	}
	row := "(" + strings.Join(values, ", ") + ")"
	for len(list) > 0 {
		var args []any
		n, size := 0, 0
		for n < len(list) && n < stepRows && (n == 0 || size < stepBytes && len(args)+len(columns) <= stepArgs) {
			for i, c := range r.here.cols {
				if !c.generated {
					args = append(args, c.arg(list[n].values[i]))
					size += len(list[n].values[i])
				}
			}
			n++
		}
		query := "REPLACE INTO " + table + " (" + strings.Join(columns, ", ") + ") VALUES " + strings.Repeat(row+", ", n-1) + row
		if err := r.exec(ctx, query, args...); err != nil {
			return err
		}
		list = list[n:]
	}
	return nil
}

func (r *repair) exec(ctx context.Context, query string, args ...any) error {
	if _, err := r.s.ExecContext(ctx, query, args...); err != nil {
		return fmt.Errorf("repair %v: %w", r.piece.Table, err)
	}
	return nil
}

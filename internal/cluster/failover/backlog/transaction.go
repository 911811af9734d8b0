package backlog

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
)

const (
	// headSize is how many bytes of a transaction are read to classify it. A statement that is
	// longer than this is reported without details.
	headSize = 128 << 10
	// sampleSize is how many bytes of a transaction are decoded to count its rows. For a larger
	// transaction, the row count is extrapolated.
	sampleSize = 64 << 20
	// These thresholds define a long transaction: one that a follower is expected to apply slowly.
	// A transaction is long in these cases:
	//
	//   - It is larger than largeSize.
	//   - It is larger than smallSize, and took at least longTime on the master.
	//   - It is logged as an SQL statement (DDL), and took at least longTime on the master.
	//
	// The duration of a small row-based transaction is ignored, because the master spends most of
	// that time waiting for the client.
	largeSize = 8 << 20
	smallSize = 1 << 20
	longTime  = 2 * time.Second
	// maxMasterTime is the longest plausible duration of a transaction on the master. Durations are
	// computed from timestamps in the binary log, which a client can falsify with SET TIMESTAMP.
	// The limit filters out most of those false durations.
	maxMasterTime = 72 * time.Hour
)

// transaction is a pending transaction whose duration is estimated individually, rather than from
// the average apply rate.
type transaction struct {
	gtid gtid.GTID
	// previous is the pending transaction that precedes this transaction, if any. Transactions
	// commit in order.
	previous gtid.GTID
	cause    api.Cause
	long     bool // false for a short transaction, which is examined only because the applier has stalled on it
	op       api.Operation
	changes  uint64 // the number of row changes that the applier makes for this transaction
}

// inspector reads the events of transactions and summarizes them. It reuses one buffer for all
// transactions.
type inspector struct{ buffer []byte }

// inspect reads a transaction's binary log events, and describes the transaction. By default it
// describes only transactions that are large or were slow on the master, and returns nil for
// others. If the parameter always is true, it describes any transaction.
func (in *inspector) inspect(events io.Reader, always bool) (*transaction, error) {
	if in.buffer == nil {
		in.buffer = make([]byte, headSize)
	}
	n, err := io.ReadFull(events, in.buffer)
	if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) {
		return nil, err
	}
	head := in.buffer[:n]
	first, rest, err := binlog.CutGTID(head)
	if err != nil {
		return nil, fmt.Errorf("read GTID event: %w", err)
	}
	begin, err := binlog.ParseGTID(first)
	if err != nil {
		return nil, err
	}
	took, statement := masterTime(first, rest), queryevent.IsStatement(head)
	long := begin.Length > largeSize || (took >= longTime && (statement || begin.Length > smallSize))
	if !long && !always {
		return nil, nil
	}
	t := &transaction{gtid: begin.GTID, cause: api.CauseLargeTransaction, long: long}
	if q, ok := queryevent.Parse(rest); statement && ok {
		t.cause, t.op = api.CauseStatement, describeStatement(q.Text, q.Mode, q.Schema)
	} else {
		t.op, t.changes = in.countRows(n, events, begin.Length)
	}
	t.op.OnMaster = api.Seconds(took)
	return t, nil
}

// masterTime returns the whole seconds from the start of a transaction's first statement to its
// commit, or zero if that is unknown.
func masterTime(gtidEvent, rest []byte) time.Duration {
	committed, err := binlog.CommitTime(gtidEvent)
	second, err2 := binlog.ParseHeader(rest)
	if err != nil || err2 != nil {
		return 0
	}
	took := time.Duration(committed.Unix()-int64(second.Timestamp)) * time.Second
	if took < 0 || took > maxMasterTime {
		return 0
	}
	return took
}

// countRows describes a transaction of row events, whose first n bytes are in the buffer.
func (in *inspector) countRows(n int, rest io.Reader, size uint64) (op api.Operation, changes uint64) {
	c := rowCounter{counts: map[rowChange]uint64{}, keyless: map[rowChange]bool{}}
	d := rowevent.NewDecoder(&c)
	defer d.Close()
	var read uint64
	for n > 0 && read < sampleSize {
		if d.Write(in.buffer[:n]) != nil {
			return api.Operation{Kind: "transaction"}, 0 // return a generic description, because the server may accept events that this code cannot decode
		}
		read += uint64(n)
		n, _ = io.ReadFull(rest, in.buffer) // ignore a read error, which only makes the sample smaller
	}
	scale := float64(size) / float64(read)
	op = api.Operation{Kind: "transaction", Rows: uint64(float64(c.total) * scale)}
	if c.total > 0 {
		op.Table = tableText(c.most.schema, c.most.table)
	}
	if len(c.counts) == 1 {
		op.Kind = c.most.verb
	}
	return op, uint64(float64(c.total+c.replaced) * scale)
}

type rowChange struct{ verb, schema, table string }

// rowCounter is a rowevent.Handler that finds the most frequent kind of change.
type rowCounter struct {
	counts map[rowChange]uint64
	most   rowChange
	total  uint64
	// replaced is the number of row updates in tables without a key. The applier receives each such
	// update as a deletion and an insertion.
	replaced uint64
	keyless  map[rowChange]bool
}

func (*rowCounter) Begin(time.Time) bool        { return true }
func (*rowCounter) Statement(_, _ string) error { return nil }
func (*rowCounter) Annotation(string) error     { return nil }
func (*rowCounter) WantsRows() bool             { return true }

func (c *rowCounter) Row(r *rowevent.RawChange) error {
	key := rowChange{"UPDATE", r.Table.Schema, r.Table.Name}
	if r.Before == nil {
		key.verb = "INSERT"
	} else if r.After == nil {
		key.verb = "DELETE"
	}
	if key.verb == "UPDATE" && c.counts[key] == 0 {
		c.keyless[key] = r.Table.Named && r.Format().Key == nil
	}
	if c.keyless[key] {
		c.replaced++
	}
	c.total++
	if c.counts[key]++; key != c.most && c.counts[key] > c.counts[c.most] {
		c.most = key
	}
	return nil
}

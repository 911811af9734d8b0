package journal

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/paxos"
)

// Commit describes a valid transaction and the connection that committed it.
type Commit struct {
	Instance paxos.Instance
	GTID     gtid.GTID
	// Thread is the CONNECTION_ID() of the committing session on the master. Known is false if the
	// transaction's events do not reveal the ID, as with a compressed transaction.
	Thread uint32
	Known  bool
}

// ErrTrimmed means that the requested position is older than the journal's retained state.
var ErrTrimmed = errors.New("that part of the log has been trimmed")

// epochs lists the log positions at which the most recent epochs began, oldest first.
type epochs []paxos.Instance

// maxEpochs limits the number of retained epochs.
const maxEpochs = 256

func (e epochs) with(i paxos.Instance) epochs {
	if len(e) >= maxEpochs {
		e = append(epochs(nil), e[1:]...)
	}
	return append(e, i)
}

// end returns the log position at which the epoch containing position i ended, or 0 if no later
// epoch is known. It returns false if the epoch containing i is too old to be in the list.
func (e epochs) end(i paxos.Instance) (paxos.Instance, bool) {
	for k := len(e) - 1; k >= 0; k-- {
		if e[k] > i {
			continue
		}
		if k+1 == len(e) {
			return 0, true
		}
		return e[k+1], true
	}
	return 0, false
}

// EpochEnd waits until the epoch containing instance i has ended, and returns the instance at which
// the next epoch begins. Any value of the old master that is chosen after that instance is void.
func EpochEnd(ctx context.Context, j *Journal, i paxos.Instance) (paxos.Instance, error) {
	for {
		if err := j.Advance(ctx); err != nil {
			return 0, err
		}
		j.mu.Lock()
		end, known := j.epochs.end(i)
		through := j.next - 1
		j.mu.Unlock()
		switch {
		case !known:
			return 0, fmt.Errorf("find the end of the epoch at instance %d: %w", i, ErrTrimmed)
		case end != 0:
			return end, nil
		}
		if err := j.log.WaitChosen(ctx, through+1); err != nil {
			return 0, fmt.Errorf("wait for the end of the epoch at instance %d: %w", i, err)
		}
	}
}

// EpochAfter returns the instance and the number of the epoch that follows the one containing
// instance i. Both are 0 if the journal has not read its beginning.
func EpochAfter(j *Journal, i paxos.Instance) (begin paxos.Instance, number uint64, err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	begin, known := j.epochs.end(i)
	switch {
	case !known:
		return 0, 0, fmt.Errorf("find the epoch after instance %d: %w", i, ErrTrimmed)
	case begin == 0:
		return 0, 0, nil
	}
	later := len(j.epochs) - 1 - slices.Index(j.epochs, begin)
	return begin, j.classifier.epoch.Number - uint64(later), nil
}

// Commits lists the transactions that client connections committed on the master, in log order. It
// covers the log positions between the parameters after and before, both exclusive. It omits void
// transactions, and transactions whose GTID has a UUID other than the master's. The journal must
// already have processed the log up to the position before.
//
// The scan starts at the nearest earlier checkpoint, so the list may also include transactions that
// precede the requested range. The result from is the position at which the scan started.
func Commits(ctx context.Context, j *Journal, after, before paxos.Instance) (from paxos.Instance, list []Commit, err error) {
	scan, err := scanAfter(j, after)
	if err != nil {
		return 0, nil, err
	}
	if err := scan.advance(ctx, before); err != nil {
		return 0, nil, err
	}
	return scan.from, scan.list, nil
}

// commitScan holds the commits at the log positions in [from, next).
type commitScan struct {
	walk       *walk
	from, next paxos.Instance
	list       []Commit
}

// scanAfter returns an empty scan at the last checkpoint from which the position after+1 can be reached.
func scanAfter(j *Journal, after paxos.Instance) (scan *commitScan, err error) {
	first := j.log.First()
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, c := range slices.Backward(j.index.list) {
		if c.next >= first && c.next <= after+1 {
			return &commitScan{walk: &walk{log: j.log, classifier: c.classifier}, from: c.next, next: c.next}, nil
		}
	}
	return nil, fmt.Errorf("read the transactions after instance %d: %w", after, ErrTrimmed)
}

// advance reads the log up to the given position, exclusive. After an error, the scan must not be used.
func (s *commitScan) advance(ctx context.Context, before paxos.Instance) error {
	for ; s.next < before; s.next++ {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := s.walk.step(s.next, s.add); err != nil {
			return fmt.Errorf("read the transactions of instance %d: %w", s.next, err)
		}
	}
	return nil
}

func (s *commitScan) add(g gtid.GTID, events io.Reader) (err error) {
	if g.UUID != s.walk.classifier.epoch.ServerUUID {
		return nil
	}
	c := Commit{Instance: s.next, GTID: g}
	c.Thread, c.Known, err = threadOf(events)
	s.list = append(s.list, c)
	return err
}

// maxBefore limits how many events of a transaction threadOf reads to find the query event, which
// holds the connection ID. Events that set variables can precede the query event.
const maxBefore = 16

// threadOf returns the ID of the connection that committed a transaction. The ID is in the
// transaction's first query event, which is usually BEGIN (Query_event: slave_proxy_id).
func threadOf(events io.Reader) (thread uint32, known bool, err error) {
	r := binlog.NewReader(events)
	for range maxBefore {
		h, err := r.Next()
		if err != nil || h.Type == binlog.TransactionPayload {
			return 0, false, ignoreEOF(err)
		}
		if h.Type == binlog.Query {
			id, err := r.Body(4)
			if err != nil || len(id) < 4 {
				return 0, false, ignoreEOF(err)
			}
			return binary.LittleEndian.Uint32(id), true, nil
		}
	}
	return 0, false, nil
}

// ignoreEOF returns nil if err only means that the transaction has no more events.
func ignoreEOF(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return nil
	}
	return err
}

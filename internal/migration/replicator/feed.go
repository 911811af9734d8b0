package replicator

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/notify"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/paxos"
)

const (
	groupSize = 1 << 20 // approximate size limit, in bytes, of a log value that holds several transactions
	chunkSize = 1 << 20 // size limit, in bytes, of each chunk of a transaction that is too large for one log value
)

// errNotChosen means that a proposal was rejected or its outcome is unknown, because this node is
// no longer the leader.
var errNotChosen = errors.New("log entry not known to be committed")

// Proposer queues values for the replicated log. If Propose returns nil, it later calls done
// exactly once with the outcome. These calls follow the order of the proposals. If Propose returns
// an error, done is not called.
type Proposer interface {
	Propose(data []byte, done func(paxos.Instance, error)) error
}

// binlogPos is the end position of a transaction in the source's binary log. If the source has no
// GTIDs, number is the transaction number that the cluster assigned.
type binlogPos struct {
	file     string
	position uint64
	number   int64
}

// feed packs transactions into values of the log.
type feed struct {
	to          *writer
	generation  uint64
	epoch, node uint64
	fail        context.CancelCauseFunc

	builder entry.Builder
	end     binlogPos // end position of the newest transaction in builder
	txns    int       // number of transactions in builder

	mu       sync.Mutex
	buffered bool       // true if builder holds transactions
	inFlight []proposal // proposals whose outcome is not known yet, oldest first
	chosen   proposal   // the newest chosen proposal; its txns field counts all transactions chosen so far
	at       paxos.Instance
	drained  notify.Broadcast // signaled when no proposal is in flight
}

// proposal describes a proposed value.
type proposal struct {
	end  binlogPos // end position in the source's binary log; zero for all chunks of a large transaction except the last
	txns int
}

// add queues a complete transaction to be proposed to the cluster's log. The parameter head is the
// transaction's GTID event, and body holds its remaining events.
func (f *feed) add(g gtid.GTID, head []byte, body io.Reader, size uint64, end binlogPos) error {
	t := entry.Txn{GTID: g, Size: uint64(len(head)) + size}
	if t.Size > chunkSize {
		if err := f.flush(); err != nil {
			return err
		}
		return f.to.exclusively(f.generation, func() error { return f.proposeChunks(t, io.MultiReader(bytes.NewReader(head), body), end) })
	}
	if f.builder.Started() && f.builder.Len()+int(t.Size) > groupSize {
		if err := f.flush(); err != nil {
			return err
		}
	}
	if !f.builder.Started() {
		f.builder.Start(f.epoch, f.node, int(t.Size))
	}
	f.builder.Append(head)
	if _, err := io.ReadFull(body, f.builder.Extend(int(size))); err != nil {
		return fmt.Errorf("pack transaction %v: %w", g, err)
	}
	f.builder.EndTxn(t)
	f.end, f.txns = end, f.txns+1
	f.mu.Lock()
	f.buffered = true
	f.mu.Unlock()
	return nil
}

// proposeChunks proposes a large transaction in chunks.
func (f *feed) proposeChunks(t entry.Txn, all io.Reader, end binlogPos) error {
	for offset := uint64(0); offset < t.Size; {
		n := min(chunkSize, t.Size-offset)
		f.builder.Start(f.epoch, f.node, int(n))
		if _, err := io.ReadFull(all, f.builder.Extend(int(n))); err != nil {
			return fmt.Errorf("pack transaction %v: %w", t.GTID, err)
		}
		data := f.builder.FinishChunk(t, offset)
		offset += n
		fl := proposal{}
		if offset == t.Size {
			fl = proposal{end, 1}
		}
		if err := f.propose(data, fl); err != nil {
			return err
		}
	}
	return nil
}

// flush proposes the buffered transactions.
func (f *feed) flush() error {
	if !f.builder.Started() {
		return nil
	}
	fl := proposal{f.end, f.txns}
	f.txns = 0
	return f.to.exclusively(f.generation, func() error { return f.propose(f.builder.Finish(), fl) })
}

func (f *feed) propose(data []byte, fl proposal) error {
	f.mu.Lock()
	f.inFlight, f.buffered = append(f.inFlight, fl), false
	f.mu.Unlock()
	if err := f.to.propose(data, f.done); err != nil {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.inFlight = f.inFlight[:len(f.inFlight)-1]
		f.notifyIfDrained()
		return fmt.Errorf("propose: %w: %w", errNotChosen, err)
	}
	return nil
}

// done is the callback that receives the outcome of a proposal to the replicated log. It is called
// once for each proposed entry, in the order of the proposals.
func (f *feed) done(i paxos.Instance, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	fl := f.inFlight[0]
	f.inFlight = f.inFlight[1:]
	switch {
	case err != nil:
		f.fail(fmt.Errorf("%w: %w", errNotChosen, err))
	case fl.txns > 0:
		f.chosen.end, f.at = fl.end, i
		f.chosen.txns += fl.txns
	default:
		f.at = i
	}
	f.notifyIfDrained()
}

// notifyIfDrained wakes the waiters if no proposal is in flight. The caller must hold mu.
func (f *feed) notifyIfDrained() {
	if len(f.inFlight) == 0 {
		f.drained.Send()
	}
}

// awaitDrained waits until the outcome of every proposal is known.
func (f *feed) awaitDrained(ctx context.Context) error {
	f.mu.Lock()
	if len(f.inFlight) == 0 {
		f.mu.Unlock()
		return nil
	}
	drained := f.drained.Wait()
	f.mu.Unlock()
	select {
	case <-drained:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// empty reports whether no transaction is buffered or in flight.
func (f *feed) empty() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return !f.buffered && len(f.inFlight) == 0
}

// progress describes the transactions that this feed has proposed and that are committed in the
// cluster's log. The result end is where the newest of them ends in the source's binary log, and
// txns is how many there are. The last result is the log position of the feed's newest committed
// value.
func (f *feed) progress() (end binlogPos, txns int, at paxos.Instance) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.chosen.end, f.chosen.txns, f.at
}

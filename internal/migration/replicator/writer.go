package replicator

import (
	"context"
	"sync"

	"github.com/phxsql/phxsql/paxos"
)

// writer proposes the source's transactions to the replicated log; no other code in this package
// does so. A large transaction is proposed in chunks, and writer keeps these chunks adjacent in the
// log. It can also stop all proposals, so that failed transactions are voided (canceled in the log)
// while no proposal is in flight. It is safe for concurrent use.
type writer struct {
	to Proposer

	order      sync.Mutex // held while proposing; guards generation
	generation uint64     // incremented by interrupt; proposals from feeds with an older generation are rejected
	inFlight   sync.WaitGroup
}

// newFeed returns a feed, through which one binary log stream proposes its transactions. The next
// call of w.interrupt invalidates the feed.
func (w *writer) newFeed(epoch uint64, node paxos.NodeID, fail context.CancelCauseFunc) *feed {
	w.order.Lock()
	defer w.order.Unlock()
	return &feed{to: w, generation: w.generation, epoch: epoch, node: uint64(node), fail: fail}
}

// exclusively calls f while no other goroutine can propose to the log; f may call w.propose. The
// first argument is the value that w.generation had when the caller's feed was created. If
// w.interrupt has been called since then, exclusively returns errStateChanged and does not call f.
func (w *writer) exclusively(generation uint64, f func() error) error {
	w.order.Lock()
	defer w.order.Unlock()
	if generation != w.generation {
		return errStateChanged
	}
	return f()
}

func (w *writer) propose(data []byte, done func(paxos.Instance, error)) error {
	w.inFlight.Add(1)
	err := w.to.Propose(data, func(i paxos.Instance, err error) {
		done(i, err)
		w.inFlight.Done()
	})
	if err != nil {
		w.inFlight.Done()
	}
	return err
}

// interrupt calls f while no proposal to the replicated log is in flight. It first makes all
// existing feeds reject further transactions, and waits for the outcome of every earlier proposal.
// No new feed can be created before f returns.
func (w *writer) interrupt(f func() error) error {
	w.order.Lock()
	defer w.order.Unlock()
	w.generation++
	w.inFlight.Wait()
	return f()
}

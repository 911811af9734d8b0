package upstream

import (
	"context"
	"sync"

	"github.com/phxsql/phxsql/paxos"
)

// writer is the only path by which this package proposes transactions. It keeps the chunks of a
// transaction together, and allows failed transactions to be voided while no value is in flight. It
// is safe for concurrent use.
type writer struct {
	to Proposer

	order      sync.Mutex // held while proposing; guards generation
	generation uint64     // feeds of an earlier generation are rejected
	inFlight   sync.WaitGroup
}

// newFeed returns a feed that works until the next call of interrupt.
func (w *writer) newFeed(epoch uint64, node paxos.NodeID, fail context.CancelCauseFunc) *feed {
	w.order.Lock()
	defer w.order.Unlock()
	return &feed{to: w, generation: w.generation, epoch: epoch, node: uint64(node), fail: fail}
}

// exclusively calls f while no other goroutine can propose, so f may call propose. It returns
// errStateChanged instead if the feeds of the given generation were interrupted.
func (w *writer) exclusively(generation uint64, f func() error) error {
	w.order.Lock()
	defer w.order.Unlock()
	if generation != w.generation {
		return errStateChanged
	}
	return f()
}

func (w *writer) propose(data []byte, done func(paxos.Instance, error)) error {
	var once sync.Once // reports the outcome only once, because the callback may or may not run for a refused value
	w.inFlight.Add(1)
	err := w.to.Propose(data, func(i paxos.Instance, err error) {
		done(i, err)
		once.Do(w.inFlight.Done)
	})
	if err != nil {
		once.Do(w.inFlight.Done)
	}
	return err
}

// interrupt ends all feeds, waits until the outcome of every proposed value is known, and then
// calls f. No new feed begins before f returns.
func (w *writer) interrupt(f func() error) error {
	w.order.Lock()
	defer w.order.Unlock()
	w.generation++
	w.inFlight.Wait()
	return f()
}

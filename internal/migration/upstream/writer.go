package upstream

import (
	"context"
	"sync"

	"github.com/phxsql/phxsql/paxos"
)

// writer is the only path by which this package proposes transactions. It keeps the chunks of a
// large transaction adjacent in the log. It can also stop all proposals, so that failed
// transactions are voided while no value is in flight. It is safe for concurrent use.
type writer struct {
	to Proposer

	order      sync.Mutex // held while proposing; guards generation
	generation uint64     // incremented by interrupt; proposals from feeds with an older generation are rejected
	inFlight   sync.WaitGroup
}

// newFeed returns a feed that works until the next call of interrupt.
func (w *writer) newFeed(epoch uint64, node paxos.NodeID, fail context.CancelCauseFunc) *feed {
	w.order.Lock()
	defer w.order.Unlock()
	return &feed{to: w, generation: w.generation, epoch: epoch, node: uint64(node), fail: fail}
}

// exclusively calls f while it holds the lock that the propose method requires. The first argument
// is the generation in which the caller's feed was created. If interrupt has been called since
// then, exclusively returns errStateChanged and does not call f.
func (w *writer) exclusively(generation uint64, f func() error) error {
	w.order.Lock()
	defer w.order.Unlock()
	if generation != w.generation {
		return errStateChanged
	}
	return f()
}

func (w *writer) propose(data []byte, done func(paxos.Instance, error)) error {
	var once sync.Once // decrement inFlight only once, because a rejected proposal can both return an error and run the callback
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

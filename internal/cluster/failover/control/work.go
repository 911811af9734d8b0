package control

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
)

// work tracks the slow action in progress, and the last slow action that failed.
type work struct {
	busy      decide.Kind
	cancel    context.CancelFunc // nil if no action is in progress
	steps     int                // incremented at each start and end of an action
	failure   decide.Failure
	failUntil time.Time
}

func (w *work) begin(k decide.Kind, cancel context.CancelFunc) {
	w.busy, w.cancel = k, cancel
	w.steps++
}

func (w *work) end() {
	w.busy, w.cancel = "", nil
	w.steps++
}

// abort cancels the action in progress. The action counts as in progress until loop.finished is
// called.
func (w *work) abort() {
	if w.cancel != nil {
		w.cancel()
	}
}

// succeeded discards the last failure if the successful action has resolved it. Data on which the
// server has started no longer needs to be set aside, so that action would never be retried.
func (w *work) succeeded(k decide.Kind) {
	if w.failure.Action == k || (w.failure.Action == decide.KindSetAside && k == decide.KindStartEngine) {
		w.failure = decide.Failure{}
	}
}

func (w *work) failed(k decide.Kind, err error, now time.Time) {
	f := &w.failure
	if f.Action != k {
		*f = decide.Failure{Action: k}
	}
	f.Times++
	f.Reason = err.Error()
	w.failUntil = now.Add(max(100*time.Millisecond, backoff(f.Times)))
}

// clearFailure discards the last failure. The method below, work.resetBackoff, also allows an
// immediate retry.
func (w *work) clearFailure() { w.failure = decide.Failure{} }
func (w *work) resetBackoff() { w.failure, w.failUntil = decide.Failure{}, time.Time{} }

// at returns the last failure, with its remaining backoff at the given time, for decide.View.
func (w *work) at(now time.Time) decide.Failure {
	f := w.failure
	f.Wait = until(w.failUntil, now)
	return f
}

package control

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/decide"
)

// work is the slow action under way, and the one that failed last.
type work struct {
	busy      decide.Kind
	cancel    context.CancelFunc // nil when there is none
	steps     int                // begins and ends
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

// giveUp ends what is under way; it is over when finished was called.
func (w *work) giveUp() {
	if w.cancel != nil {
		w.cancel()
	}
}

func (w *work) succeeded(k decide.Kind) {
	if w.failure.Action == k {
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

// forget drops the last failure; forgive lets what failed be tried again at once, too.
func (w *work) forget()  { w.failure = decide.Failure{} }
func (w *work) forgive() { w.failure, w.failUntil = decide.Failure{}, time.Time{} }

// failed is the last failure as decisions see it at a time.
func (w *work) at(now time.Time) decide.Failure {
	f := w.failure
	f.Wait = until(w.failUntil, now)
	return f
}

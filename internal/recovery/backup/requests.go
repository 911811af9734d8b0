package backup

import (
	"context"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/platform/notify"
)

// pendingRequests holds the requests for a full backup or a test restore that have not been served
// yet.
type pendingRequests struct {
	mu      sync.Mutex
	pending requestSet
	added   notify.Wakeup
}

type requestSet struct{ copy, testRestore bool }

func newPendingRequests() *pendingRequests { return &pendingRequests{added: notify.NewWakeup()} }

// add adds the given requests to the pending requests, and wakes pendingRequests.await.
func (w *pendingRequests) add(more requestSet) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pending.copy, w.pending.testRestore = w.pending.copy || more.copy, w.pending.testRestore || more.testRestore
	w.added.Send()
}

// get returns the pending requests.
func (w *pendingRequests) get() requestSet {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.pending
}

// remove drops requests that were served, or that this node can no longer serve.
func (w *pendingRequests) remove(done requestSet) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pending.copy, w.pending.testRestore = w.pending.copy && !done.copy, w.pending.testRestore && !done.testRestore
}

// await returns when a request is added or the timeout expires.
func (w *pendingRequests) await(ctx context.Context, timeout time.Duration) error {
	t := time.NewTimer(timeout)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-w.added:
	case <-t.C:
	}
	return nil
}

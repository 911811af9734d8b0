package backup

import (
	"context"
	"sync"
	"time"
)

// wishes are what people have asked for and has not been done yet.
type wishes struct {
	mu   sync.Mutex
	now  wish
	made chan struct{} // has room for one
}

type wish struct{ copy, trial bool }

func newWishes() *wishes { return &wishes{made: make(chan struct{}, 1)} }

// add asks for something.
func (w *wishes) add(more wish) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.now.copy, w.now.trial = w.now.copy || more.copy, w.now.trial || more.trial
	select {
	case w.made <- struct{}{}:
	default:
	}
}

// present returns what is asked for.
func (w *wishes) present() wish {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.now
}

// fulfilled says that something is done, or that nobody can do it here any more.
func (w *wishes) fulfilled(done wish) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.now.copy, w.now.trial = w.now.copy && !done.copy, w.now.trial && !done.trial
}

// await returns when something is asked for, or after a time.
func (w *wishes) await(ctx context.Context, most time.Duration) error {
	t := time.NewTimer(most)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-w.made:
	case <-t.C:
	}
	return nil
}

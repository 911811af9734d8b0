package agent

import (
	"context"
	"sync"
)

// tasks runs the components of a node, each in its own goroutine. A component is a function that
// returns when its context is canceled.
type tasks struct {
	ctx context.Context
	// cancel stops all components. Only the cause of the first call is kept, so any errors that
	// components return afterward are ignored.
	cancel context.CancelCauseFunc
	wg     sync.WaitGroup
}

// newTasks returns a task runner whose components keep running after ctx is canceled. Canceling ctx
// only requests a graceful shutdown.
func newTasks(ctx context.Context) *tasks {
	t := &tasks{}
	t.ctx, t.cancel = context.WithCancelCause(context.WithoutCancel(ctx))
	return t
}

// start runs each component in its own goroutine. Use tasks.wait to wait until these components
// have returned.
func (t *tasks) start(components ...func(context.Context)) {
	for _, run := range components {
		t.wg.Go(func() { run(t.ctx) })
	}
}

// startCritical is like start, but stops the node if a component returns an error.
func (t *tasks) startCritical(components ...func(context.Context) error) {
	for _, run := range components {
		t.start(func(ctx context.Context) {
			if err := run(ctx); err != nil {
				t.cancel(err)
			}
		})
	}
}

// startDetached is like start, but tasks.wait does not wait for these components, because a stalled
// disk can block them indefinitely.
func (t *tasks) startDetached(components ...func(context.Context)) {
	for _, run := range components {
		go run(t.ctx)
	}
}

// wait blocks until all components have returned, except for those started by startDetached.
func (t *tasks) wait() { t.wg.Wait() }

package datadir

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// ErrSlow means that an operation on a volume has not ended in time. It may still take effect.
var ErrSlow = errors.New("the volume is slow or does not respond")

// Bounded runs operations on a volume that may hang. They run one at a time, so a hanging volume blocks only one
// goroutine, and a late write never overtakes a newer one.
type Bounded struct{ busy chan struct{} }

// NewBounded returns an idle Bounded.
func NewBounded() Bounded { return Bounded{make(chan struct{}, 1)} }

// Run returns the operation's result, or ErrSlow after the limit, which includes the wait for earlier operations. An
// operation that has begun continues after Run has returned.
func (b Bounded) Run(ctx context.Context, limit time.Duration, operation func() error) error {
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("%w: no result after %v", ErrSlow, limit))
	defer cancel()
	select {
	case b.busy <- struct{}{}:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	done := make(chan error, 1)
	go func() {
		err := operation()
		<-b.busy // a caller that has the result finds b idle
		done <- err
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Finally runs an operation at once if b is idle. Otherwise, it runs it in the background, when b becomes idle.
func (b Bounded) Finally(operation func()) {
	run := func() {
		defer func() { <-b.busy }()
		operation()
	}
	select {
	case b.busy <- struct{}{}:
		run()
	default:
		go func() {
			b.busy <- struct{}{}
			run()
		}()
	}
}

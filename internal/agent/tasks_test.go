package agent

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
)

// The test checks three properties:
//
//   - Canceling the context leaves the components running, so that the node can transfer
//     leadership.
//   - The first component to fail stops all components, and its error becomes the result.
//   - A blocked component that was started with startDetached does not delay the stop.
func TestFirstFailingComponentStopsAllOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		parent, requestStop := context.WithCancel(t.Context())
		tasks := newTasks(parent)
		fail := make(chan error)
		disk := make(chan struct{})
		defer close(disk)
		tasks.startDetached(func(context.Context) { <-disk })
		tasks.startCritical(
			func(context.Context) error { return nil },
			func(context.Context) error { return <-fail },
			func(ctx context.Context) error {
				<-ctx.Done()
				return errors.New("a consequence")
			},
		)
		requestStop()
		synctest.Wait()
		if err := tasks.ctx.Err(); err != nil {
			t.Fatalf("stopped without a failure: %v", err)
		}
		want := errors.New("the cause")
		fail <- want
		tasks.wait()
		if got := context.Cause(tasks.ctx); !errors.Is(got, want) {
			t.Errorf("the cause is %v, want %v", got, want)
		}
	})
}

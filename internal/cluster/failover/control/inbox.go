package control

import "context"

// inbox passes functions to the goroutine that owns the loop's state.
type inbox struct {
	calls chan func()
	done  chan struct{} // closed when the loop's goroutine has ended
}

func newInbox() inbox { return inbox{calls: make(chan func(), 256), done: make(chan struct{})} }

// post queues f to run in the loop. f is dropped if the loop has ended.
func (b inbox) post(f func()) {
	select {
	case b.calls <- f:
	case <-b.done:
	}
}

// ask runs f in the loop and waits for it.
func (b inbox) ask(ctx context.Context, f func()) error {
	ran := make(chan struct{})
	b.post(func() { f(); close(ran) })
	select {
	case <-ran:
		return nil
	case <-b.done:
		return ErrStopped
	case <-ctx.Done():
		return ctx.Err()
	}
}

// takeAll runs the queued functions. The number of functions per call is limited to the queue's
// capacity, so that new arrivals cannot starve the loop.
func (b inbox) takeAll() {
	for range cap(b.calls) {
		select {
		case f := <-b.calls:
			f()
		default:
			return
		}
	}
}

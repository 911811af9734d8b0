package control

import "context"

// inbox brings functions into the one goroutine that owns the loop's state.
type inbox struct {
	calls chan func()
	done  chan struct{} // closed when that goroutine has ended
}

func newInbox() inbox { return inbox{calls: make(chan func(), 256), done: make(chan struct{})} }

// post has f run by the loop; it is dropped when the loop has ended.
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

// takeAll runs what waits, but not what comes in meanwhile without end.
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

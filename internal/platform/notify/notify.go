// Package notify wakes goroutines that wait in a select statement. A notification carries no value:
// the goroutine that receives it reads the current state itself.
package notify

import "sync"

// Broadcast notifies any number of waiters of a change. The zero value is ready for use. Send never
// allocates, and the waiters for one notification share one channel.
type Broadcast struct {
	mu sync.Mutex
	ch chan struct{} // nil if there are no waiters
}

// Wait returns a channel that is closed by the next Send. Call Wait before checking the awaited
// condition, or while holding the lock that guards the condition. Otherwise a change right after
// the check could be missed.
func (b *Broadcast) Wait() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ch == nil {
		b.ch = make(chan struct{})
	}
	return b.ch
}

// Waiting reports whether Wait has been called since the last Send.
func (b *Broadcast) Waiting() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.ch != nil
}

// Send wakes all waiters.
func (b *Broadcast) Send() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ch != nil {
		close(b.ch)
		b.ch = nil
	}
}

// Wakeup wakes the single goroutine that receives from it. A notification stays pending until it is
// received, and further notifications are merged with it.
type Wakeup chan struct{}

// NewWakeup returns a Wakeup with no pending notification.
func NewWakeup() Wakeup { return make(Wakeup, 1) }

// Send makes a notification pending. It never blocks.
func (w Wakeup) Send() {
	select {
	case w <- struct{}{}:
	default:
	}
}

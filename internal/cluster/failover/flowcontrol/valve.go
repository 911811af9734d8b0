package flowcontrol

import (
	"context"
	"sync"
)

// valve briefly blocks the master's new transactions from entering the log.
type valve struct {
	mu       sync.Mutex
	closed   chan struct{} // closed when the valve reopens; nil while it is open
	inFlight int
	empty    chan struct{} // closed when no value is in flight; nil unless shut is waiting
}

// enter blocks while proposals to the log are paused. It then counts the caller's proposal as in
// flight.
func (v *valve) enter() {
	v.mu.Lock()
	for v.closed != nil {
		wait := v.closed
		v.mu.Unlock()
		<-wait
		v.mu.Lock()
	}
	v.inFlight++
	v.mu.Unlock()
}

func (v *valve) leave() {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.inFlight--; v.inFlight == 0 && v.empty != nil {
		close(v.empty)
		v.empty = nil
	}
}

// shut blocks new proposals to the replicated log until open is called, and returns when all
// earlier proposals have completed. Only one caller at a time may shut the valve.
func (v *valve) shut(ctx context.Context) error {
	v.mu.Lock()
	v.closed = make(chan struct{})
	if v.inFlight == 0 {
		v.mu.Unlock()
		return nil
	}
	empty := make(chan struct{})
	v.empty = empty
	v.mu.Unlock()
	select {
	case <-empty:
		return nil
	case <-ctx.Done():
		v.open()
		return ctx.Err()
	}
}

func (v *valve) open() {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.closed != nil {
		close(v.closed)
		v.closed = nil
	}
	v.empty = nil
}

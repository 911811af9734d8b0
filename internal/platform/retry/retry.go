// Package retry provides a cancelable sleep, exponential backoff and periodic ticks, for work that
// is repeated. Callers decide which errors to retry and when to give up.
package retry

import (
	"context"
	"time"
)

// Sleep waits for d, or returns ctx.Err() as soon as ctx is done. If d is not positive, it returns
// ctx.Err() without waiting.
func Sleep(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return ctx.Err()
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Until calls the given function repeatedly until that function returns true. The first call is
// immediate, and later calls follow at the given interval. If ctx ends first, Until returns
// ctx.Err().
func Until(ctx context.Context, interval time.Duration, done func() bool) error {
	for !done() {
		if err := Sleep(ctx, interval); err != nil {
			return err
		}
	}
	return nil
}

// Within calls done at the given interval until done returns true or an error, the time limit
// passes, or ctx ends. It reports whether done returned true. Reaching the limit is not an error,
// and does not interrupt a running call.
func Within(ctx context.Context, limit, interval time.Duration, done func() (bool, error)) (bool, error) {
	for end := time.Now().Add(limit); ; {
		if ok, err := done(); ok || err != nil || !time.Now().Before(end) {
			return ok, err
		}
		if err := Sleep(ctx, interval); err != nil {
			return false, err
		}
	}
}

// Backoff is a sequence of delays that starts at Min and doubles up to Max. It is not safe for
// concurrent use.
type Backoff struct {
	Min, Max time.Duration

	attempt int
}

// Delay returns the delay with the given zero-based index, regardless of calls to Next.
func (b *Backoff) Delay(attempt int) time.Duration {
	attempt = max(attempt, 0)
	if b.Min > b.Max>>attempt { // shifting Min first could overflow
		return b.Max
	}
	return b.Min << attempt
}

// Next returns the next delay of the sequence.
func (b *Backoff) Next() time.Duration {
	d := b.Delay(b.attempt)
	b.attempt++
	return d
}

// Reset restarts the sequence at Min.
func (b *Backoff) Reset() { b.attempt = 0 }

package source

import (
	"cmp"
	"context"
	"errors"
	"time"
)

// idleUntil flushes buffered events, and then sends only heartbeats until done is closed. Transactions
// that have been gathered for a batch stay gathered.
func (d *dump) idleUntil(done <-chan struct{}) error {
	var beat <-chan time.Time
	if d.period > 0 {
		t := time.NewTicker(d.period)
		defer t.Stop()
		beat = t.C
	}
	err := errors.Join(d.out.flush(), d.heartbeatWhenDue()) // a series of short waits needs heartbeats too
	for err == nil {
		select {
		case <-done:
			return nil
		case <-d.ctx.Done():
			err = d.ctx.Err()
		case <-beat:
			err = d.heartbeat()
		}
	}
	return err
}

// whileIdle calls f while the replica receives only heartbeats. The context of f also ends when a newer
// dump begins. An error that ends the dump takes precedence over that of f.
func (d *dump) whileIdle(f func(context.Context) error) error {
	failed, err := d.runIdle(f)
	return cmp.Or(err, failed)
}

// withHeartbeats sends all gathered transactions, and then calls change while the replica receives only
// heartbeats. The callback's argument is the set of GTIDs that the replica has executed or has been
// sent. withHeartbeats returns two errors: first the callback's error, and second any error that must
// end the dump.
func (d *dump) withHeartbeats(change func(ctx context.Context, executed string) error) (failed, err error) {
	if err := d.writeGathered(); err != nil {
		return nil, err
	}
	executed := d.sent.String()
	return d.runIdle(func(ctx context.Context) error { return change(ctx, executed) })
}

func (d *dump) runIdle(f func(context.Context) error) (failed, err error) {
	ctx, cancel := context.WithCancel(d.spatial.ctx)
	defer cancel()
	done := make(chan struct{})
	go func() {
		defer close(done)
		failed = f(ctx)
	}()
	if err = d.idleUntil(done); err == nil {
		err = ctx.Err()
	}
	cancel()
	<-done
	return failed, err
}

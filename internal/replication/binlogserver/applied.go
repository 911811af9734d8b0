package binlogserver

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

// The intervals at which a dump polls the local server while it holds a transaction back. Waiting
// in the server would be more prompt, but would keep a follower from forming batches.
const (
	minAppliedPoll = 2 * time.Millisecond
	maxAppliedPoll = 50 * time.Millisecond
)

// awaitApplied waits until the local server has executed a transaction, and sends heartbeats in the
// meantime. Readers compare the stream with the tables and with SHOW BINARY LOG STATUS at the same
// port, and assume that the stream is never ahead of them.
//
// A non-blocking dump fails after Options.CatchUpTimeout, because its client expects it to end.
func (d *dump) awaitApplied(ctx context.Context, g gtid.GTID) error {
	if d.applied.Contains(g) || d.r.executed != nil && d.r.executed.Contains(g) {
		return nil
	}
	if err := d.out.packets.W.Flush(); err != nil {
		return err
	}
	poll := retry.Backoff{Min: minAppliedPoll, Max: maxAppliedPoll}
	for began := time.Now(); ; {
		if err := retry.Sleep(ctx, poll.Next()); err != nil {
			return err
		}
		if set, err := d.s.o.Executed(ctx); err == nil { // a failed query is repeated; if the server is lost, the session ends
			d.applied = set
		}
		switch {
		case d.applied.Contains(g):
			return nil
		case d.r.ends() && time.Since(began) > d.s.o.CatchUpTimeout:
			return refusal(codeRetry, stateGeneral, "phxsql: this member has not applied transaction %v yet; try again, or use the read-write port", g)
		}
		if err := d.heartbeatIfDue(); err != nil {
			return err
		}
	}
}

package consistency

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/phxsql/phxsql/internal/platform/proc"
)

const (
	// readerRate is the approximate number of rows that one session reads per second.
	readerRate = 125_000
	// maxReaders limits how many sessions read the rows of one comparison round in parallel, so
	// that the sessions fit in the agent's connection pool. Each session can need a second
	// connection to watch for lock waits.
	maxReaders = 4
)

// readersFor returns how many sessions a member uses to read the chunks of a comparison round in
// parallel. A higher comparison rate gets more sessions. The limit is half the number of CPU cores,
// but at least two.
func readersFor(r *Round) int {
	if r.Confirm || r.Repair {
		return 1
	}
	return max(1, min((r.Rate+readerRate-1)/readerRate, max(2, proc.CPUs()/2), maxReaders, len(r.Chunks)))
}

// readers are sessions with snapshots of the same data.
type readers []*reader

// openSnapshots concurrently opens n sessions, each with a snapshot. The returned function closes
// them. The server must not commit anything during the call.
func openSnapshots(ctx context.Context, server Database, n int) (all readers, end func(), err error) {
	all = make(readers, n)
	ends, errs := make([]func(), n), make([]error, n)
	var wg sync.WaitGroup
	for i := range all {
		wg.Go(func() {
			if all[i], ends[i], errs[i] = openReader(ctx, server); errs[i] == nil {
				errs[i] = all[i].takeSnapshot(ctx)
			}
		})
	}
	wg.Wait()
	end = func() {
		for _, end := range ends {
			if end != nil {
				end()
			}
		}
	}
	if err := errors.Join(errs...); err != nil {
		end()
		return nil, nil, err
	}
	return all, end, nil
}

// sumAll computes the checksums of a round. The chunks and the rate limit are divided among the
// sessions.
func (all readers) sumAll(ctx context.Context, r *Round) (Result, error) {
	n := len(all)
	if n == 1 {
		return all[0].sumAll(ctx, r.Chunks, r.Rate, r.Confirm)
	}
	sums, errs := make([][]Sum, n), make([]error, n)
	var wg sync.WaitGroup
	for i, session := range all {
		wg.Go(func() {
			res, err := session.sumAll(ctx, r.Chunks[i*len(r.Chunks)/n:(i+1)*len(r.Chunks)/n], r.Rate/n, false)
			sums[i], errs[i] = res.Sums, err
		})
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		return Result{}, err
	}
	return Result{Sums: slices.Concat(sums...)}, nil
}

package applier

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

const (
	// writerTolerance is how long a reader may stay in the way of a writer or a promotion after it was found there.
	writerTolerance = 150 * time.Millisecond
	// slowWriter is the age of a client's command from which its locks are looked up.
	slowWriter = 50 * time.Millisecond
	// eventCheckEvery is the interval of lookups while no client waits. They find blocked scheduled events.
	eventCheckEvery = time.Second
	// A lookup that finds nothing is followed by a pause lookupDuty times as long, up to eventCheckEvery.
	lookupDuty = 4
	// maxLoggedWaiters is the number of waiting sessions that the log names.
	maxLoggedWaiters = 10

	// writing is the SQL condition for the sessions that go before readers. A FLUSH counts only if one of them waits
	// behind it, because the server does not show for which tables it waits.
	writing = sqladmin.IsClientSession + " AND " + sqladmin.IsNotClone +
		" AND NOT (state <=> '" + sqladmin.StateFlush + "' AND info LIKE 'FLUSH%')"
	// changingRole selects the sessions on which a promotion depends.
	changingRole = "(" + replicating + " OR (" + sqladmin.IsAgentSession + " AND info NOT LIKE 'SELECT%'))"

	writerReason = "its locks have blocked writes on the master (hint: repeat the work on a follower, or on the read-write port)"
)

// Master describes the role and the clients of the local server, without querying it.
type Master struct {
	// Leads reports whether the node is the master or is being promoted, and Serves whether it admits writers.
	Leads, Serves func() bool
	// Readers returns the sessions of the read-only port.
	Readers func() []uint32
	// WriterWaits reports whether a command of the read-write port has run for the given time.
	WriterWaits func(time.Duration) bool
}

// ProtectWriters ends the readers whose locks delay a writer or the promotion, until ctx ends. A reader is ended only
// if two consecutive lookups find it in the way, which spares short queries. Without readers, the server gets no query.
func (b Blockers) ProtectWriters(ctx context.Context, m Master) {
	w := writerWatch{blockers: b, master: m}
	for pause := readerCheckEvery; retry.Sleep(ctx, pause) == nil; {
		began := time.Now()
		if err := w.check(ctx); err != nil {
			b.Logger().Debug("cannot look for sessions that block writers", telemetry.KeyError, err)
		}
		pause = writerTolerance
		if len(w.suspects) == 0 {
			pause = min(max(readerCheckEvery, lookupDuty*time.Since(began)), eventCheckEvery)
		}
	}
}

type writerWatch struct {
	blockers   Blockers
	master     Master
	lastLookup time.Time
	suspects   map[uint32]time.Time // since when each blocker of the previous check has been found
}

func (w *writerWatch) check(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, sqladmin.QueryTimeout)
	defer cancel()
	found, waiting, err := w.lookUp(ctx)
	earlier := w.suspects
	w.suspects = map[uint32]time.Time{}
	if err != nil {
		return err
	}
	var confirmed []uint32
	for _, id := range found {
		since, known := earlier[id]
		if !known {
			since = time.Now()
		} else if time.Since(since) >= writerTolerance {
			confirmed = append(confirmed, id)
		}
		w.suspects[id] = since
	}
	return w.blockers.EndBlockers(ctx, confirmed, writerReason, "waiting", waiting[:min(len(waiting), maxLoggedWaiters)])
}

// lookUp returns the readers that are in the way, and who waits for them. It returns nothing unless a lookup is due.
func (w *writerWatch) lookUp(ctx context.Context) (found, waiting []uint32, err error) {
	if !w.master.Leads() {
		return nil, nil, nil
	}
	readers := w.master.Readers()
	waiters := writing
	switch {
	case len(readers) == 0:
		return nil, nil, nil
	case !w.master.Serves():
		waiters = changingRole
	case len(w.suspects) == 0 && time.Since(w.lastLookup) < eventCheckEvery && !w.master.WriterWaits(slowWriter):
		return nil, nil, nil
	}
	w.lastLookup = time.Now()
	return w.blockers.BlockingReaders(ctx, waiters, readers)
}

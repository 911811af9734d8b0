package control

import (
	"math"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/paxos"
)

// maxSamples limits how many samples of the log's end position appliedTracker keeps while the
// server lags. At the limit, every second sample is dropped, and the sampling rate is halved. The
// reported applied position then advances in larger steps.
const maxSamples = 512

// appliedTracker determines the log position through which the server has applied everything.
// Comparing the server with the current end of the log does not work under load, because the log
// always grows during the poll of the server. The tracker therefore records the log's end position
// and GTID set periodically. Once the server has executed the GTID set of a sample, the sample's
// position counts as applied.
type appliedTracker struct {
	through paxos.Instance
	at      time.Time   // when the log ended at the position that is now applied; zero if unknown
	samples []logSample // in log order
	// stride is the number of polls of the server per stored sample. skipped counts the polls since
	// the last stored sample.
	stride, skipped int
}

// logSample is the end of the log at some time, with the set of all transactions up to it.
type logSample struct {
	through paxos.Instance
	all     *gtid.Set
	at      time.Time // when the sample was taken
}

// lag returns the replication lag. The tracker periodically samples the end of the log. The lag is
// the age of the newest sample that the server has applied: if the server has only applied the log
// as it was 3 seconds ago, the lag is 3 seconds. The result is 0 if the server has applied all
// samples, and the maximum duration if it has applied none yet.
func (a *appliedTracker) lag(now time.Time) time.Duration {
	switch {
	case a.at.IsZero():
		return math.MaxInt64
	case len(a.samples) == 0:
		return 0
	}
	return now.Sub(a.at)
}

func (a *appliedTracker) reach(p logSample) {
	if p.through >= a.through {
		a.through, a.at = p.through, p.at
	}
}

// note records the result of one poll of the server. The parameter executed is the server's GTID
// set. The parameter end is the end of the log, and must not have been sampled before that set was
// read.
func (a *appliedTracker) note(end logSample, executed *gtid.Set) {
	if executed.ContainsSet(end.all) {
		a.reach(end)
		a.samples = nil
		return
	}
	switch last := len(a.samples) - 1; {
	case last < 0:
		a.samples = append(a.samples, end)
		a.stride = 1
		a.skipped = 0
	case a.samples[last].through >= end.through:
	default:
		if a.skipped++; a.skipped >= a.stride {
			a.samples, a.skipped = append(a.samples, end), 0
		}
	}
	n := 0 // number of samples that the server has applied
	for n < len(a.samples) && executed.ContainsSet(a.samples[n].all) {
		a.reach(a.samples[n])
		n++
	}
	a.samples = slices.Delete(a.samples, 0, n)
	if len(a.samples) > maxSamples {
		a.thin()
	}
}

func (a *appliedTracker) thin() {
	kept := a.samples[:0]
	for i, p := range a.samples {
		if i%2 == 0 {
			kept = append(kept, p)
		}
	}
	clear(a.samples[len(kept):])
	a.samples, a.stride = kept, 2*a.stride
}

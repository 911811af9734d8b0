package activity

import (
	"cmp"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/proxy"
)

// maxErrorCodes is the number of error codes that a member's status lists.
const maxErrorCodes = 5

// statementWindow holds the last minute's readings of the proxy's statement counters, oldest first.
type statementWindow []slot[proxy.StatementStats]

// observe adds a reading. It returns the load since the previous one, which must exist, and the last minute's errors.
func (w *statementWindow) observe(now time.Time, stats proxy.StatementStats) (*api.StatementLoad, []api.ErrorCount) {
	last := (*w)[len(*w)-1]
	for len(*w) > 1 && now.Sub((*w)[0].Start) > time.Minute {
		*w = (*w)[1:]
	}
	*w = append(*w, slot[proxy.StatementStats]{now, stats})
	var failed uint64
	for _, e := range errorsBetween(last.Value, stats) {
		failed += e.Count
	}
	load := &api.StatementLoad{
		LatencyMS: thousandths(1000 * latencyBetween(last.Value, stats)),
		Errors:    thousandths(float64(failed) / max(now.Sub(last.Start), time.Millisecond).Seconds()),
	}
	return load, errorsBetween((*w)[0].Value, stats)
}

// latencyBetween returns the 95th percentile in seconds, interpolated within its bucket.
func latencyBetween(before, now proxy.StatementStats) float64 {
	var total uint64
	for i := range now.Latency {
		total += now.Latency[i] - before.Latency[i]
	}
	if total == 0 {
		return 0
	}
	rank, lower := 0.95*float64(total), 0.0
	for i, upper := range proxy.LatencyBounds {
		n := float64(now.Latency[i] - before.Latency[i])
		if n >= rank {
			return lower + (upper-lower)*rank/n
		}
		rank, lower = rank-n, upper
	}
	return lower
}

// errorsBetween returns the most frequent errors, followed by the sum of the others.
func errorsBetween(before, now proxy.StatementStats) (list []api.ErrorCount) {
	for code, n := range now.Errors {
		if code != 0 && n > before.Errors[code] {
			list = append(list, api.ErrorCount{Code: code, Count: n - before.Errors[code]})
		}
	}
	slices.SortFunc(list, func(a, b api.ErrorCount) int {
		return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Code, b.Code))
	})
	listed, others := min(len(list), maxErrorCodes), now.Errors[0]-before.Errors[0]
	for _, e := range list[listed:] {
		others += e.Count
	}
	if others > 0 {
		return append(list[:listed], api.ErrorCount{Count: others})
	}
	return list
}

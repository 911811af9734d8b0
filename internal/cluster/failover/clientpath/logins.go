package clientpath

import (
	"cmp"
	"slices"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/proxy"
)

const (
	// historySeconds is the period that the status shows, and shareSeconds the one that is judged.
	historySeconds = 60
	shareSeconds   = 10
	// Failures count only if there are minFailures of them in minFailingSeconds different seconds, so that a
	// single burst does not.
	minFailures       = 5
	minFailingSeconds = 3
)

// logins counts the outcomes of logins. The failures are indexed like proxy.Causes.
type logins struct {
	succeeded uint64
	failed    [len(proxy.Causes)]uint64
}

func loginsOf(s proxy.PortStats) logins { return logins{s.Logins, s.Failed} }

func (l logins) plus(o logins) logins {
	l.succeeded += o.succeeded
	for i := range l.failed {
		l.failed[i] += o.failed[i]
	}
	return l
}

func (l logins) minus(o logins) logins {
	l.succeeded -= o.succeeded
	for i := range l.failed {
		l.failed[i] -= o.failed[i]
	}
	return l
}

// failures returns the number of failures with the selected causes, and the most frequent such cause.
func (l logins) failures(selected func(proxy.Cause) bool) (n uint64, top proxy.Cause) {
	var most uint64
	for i, c := range proxy.Causes {
		if !selected(c) {
			continue
		}
		n += l.failed[i]
		if l.failed[i] > most {
			most, top = l.failed[i], c
		}
	}
	return n, top
}

// list returns the failures for the status, most frequent cause first.
func (l logins) list() (list []api.FailedLogins) {
	for i, c := range proxy.Causes {
		if l.failed[i] > 0 {
			list = append(list, api.FailedLogins{Cause: string(c), Count: l.failed[i], ByClient: c.ByClient()})
		}
	}
	slices.SortStableFunc(list, func(a, b api.FailedLogins) int { return cmp.Compare(b.Count, a.Count) })
	return list
}

// history holds the logins of each of the last seconds, oldest first.
type history []logins

// add returns a new history that ends with the given second.
func (h history) add(second logins) history {
	return append(slices.Clip(h.last(historySeconds-1)), second)
}

func (h history) last(seconds int) history { return h[max(0, len(h)-seconds):] }

func (h history) total() (sum logins) {
	for _, second := range h {
		sum = sum.plus(second)
	}
	return sum
}

// share describes a period in which at least half of the logins have failed.
type share struct {
	cause         proxy.Cause
	failed, total uint64
}

// highShare reports whether failures with the selected causes are at least as frequent as successes, both
// in the last shareSeconds and in the latest second that had either.
func (h history) highShare(selected func(proxy.Cause) bool) (share, bool) {
	recent := h.last(shareSeconds)
	failingSeconds, continues := 0, false
	for _, second := range recent {
		n, _ := second.failures(selected)
		if n > 0 {
			failingSeconds++
		}
		if n > 0 || second.succeeded > 0 {
			continues = n >= second.succeeded
		}
	}
	sum := recent.total()
	n, cause := sum.failures(selected)
	return share{cause, n, n + sum.succeeded}, continues && failingSeconds >= minFailingSeconds && n >= minFailures && n >= sum.succeeded
}

// byNode selects the causes that impair the node. A missing route is left to the probes, because logins
// that have waited for a route fail when the fault may already be over.
func byNode(c proxy.Cause) bool { return !c.ByClient() && c != proxy.CauseNoRoute }

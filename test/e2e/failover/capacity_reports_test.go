package failover

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// findings groups the details about single sessions by a description that many of them share.
type findings map[string][]string

func (f findings) add(description, detail string) { f[description] = append(f[description], detail) }

// addClient adds a finding about a client, together with its kind and its fate.
func (f findings) addClient(s *capacityClient, remark string) {
	f.add(fmt.Sprintf("kind %s, %s%s", s.name, s.fate(), remark), fmt.Sprintf("%s through member %d: %v", s.address.local, s.address.via, s.err))
}

// String returns one line for each description, with its count and its first detail.
func (f findings) String() string {
	var b strings.Builder
	for _, description := range slices.Sorted(maps.Keys(f)) {
		fmt.Fprintf(&b, "\n%5d x %s; such as %s", len(f[description]), description, f[description][0])
	}
	return b.String()
}

// passed fails the test if there are findings, and reports whether there are none.
func (f findings) passed(t *testing.T, subject string) bool {
	t.Helper()
	if len(f) > 0 {
		t.Errorf("%s:%v", subject, f)
	}
	return len(f) == 0
}

// checkFates requires the best possible fate of each session at a switchover. After a crash, a
// session may also be rolled back or closed, but none may do better than its kind allows.
func checkFates(clients []*capacityClient, planned bool) findings {
	f := findings{}
	for _, s := range clients {
		tolerated := s.fate() == fateClosed || (s.fate() == fateRolledBack && (s.begin != "" || !s.idle()))
		if s.fate() != s.best && (planned || !tolerated) {
			f.addClient(s, " instead of "+string(s.best))
		}
	}
	return f
}

// checkRows requires that each node has stored exactly the acknowledged transactions.
func checkRows(ctx context.Context, t *testing.T, c *drill.Cluster, clients []*capacityClient) findings {
	const query = "SELECT n, (SELECT COUNT(*) FROM capacity.entries WHERE client = c.id) FROM capacity.counters c ORDER BY id"
	f := findings{}
	for _, n := range c.Nodes {
		counters, entries := fixture.Column(t, ctx, c, n, query, 0), fixture.Column(t, ctx, c, n, query, 1)
		for _, s := range clients {
			stored := counters[s.id] == fmt.Sprint(s.commits)
			if s.idle() {
				stored = stored && entries[s.id] == counters[s.id]
			} else if s.fate() == fateClosed { // the outcome of the writer's last statement is unknown
				stored = stored || counters[s.id] == fmt.Sprint(s.commits+1)
			}
			if !stored {
				f.addClient(s, fmt.Sprintf(" after %d commits, but node %d has %s updates and %s inserts", s.commits, n.ID, counters[s.id], entries[s.id]))
			}
		}
	}
	return f
}

// checkHarm compares the list of a dry run or of a switchover's result with the clients' fates.
// Only a dry run may be uncertain, and only about sessions that it lists.
func checkHarm(clients []*capacityClient, report api.Harm, dryRun bool) findings {
	f := findings{}
	for _, remark := range report.Incomplete {
		f.add("incomplete", remark)
	}
	listed := map[clientAddress]api.HarmedSession{}
	for _, h := range report.Harmed {
		address := clientAddress{h.Via, h.Client}
		if _, twice := listed[address]; twice {
			f.add("listed twice", h.String())
		}
		listed[address] = h
	}
	for _, s := range clients {
		h, found := listed[s.address]
		delete(listed, s.address)
		reported := fateRolledBack
		if h.Closed {
			reported = fateClosed
		}
		switch {
		case !found && s.fate() != fateContinued:
			f.addClient(s, ", but not listed")
		case !found:
		case s.idle() && strings.Contains(h.Reason, "running a statement"):
			f.addClient(s, ", and idle, but listed as running a statement")
		case h.Uncertain && !dryRun:
			f.addClient(s, ", but listed as uncertain")
		case !h.Uncertain && reported != s.fate():
			f.addClient(s, ", but listed as "+string(reported))
		}
	}
	for _, h := range listed {
		f.add("listed, but not a client", h.String())
	}
	return f
}

// outcomeCounts are the sums that 'phxsql why' gives for a change of master. As there, rolledBack
// includes the transactions of closed sessions.
type outcomeCounts struct{ closed, rolledBack, replayed, keptLocks uint64 }

func countOutcomes(clients []*capacityClient) (n outcomeCounts) {
	for _, s := range clients {
		if s.fate() == fateClosed {
			n.closed++
		} else if s.lock {
			n.keptLocks++
		}
		if s.begin != "" && s.commits > 0 {
			n.replayed++
		} else if s.begin != "" {
			n.rolledBack++
		}
	}
	return n
}

func reportedOutcomes(s *events.SessionOutcomes) (n outcomeCounts) {
	if s == nil {
		return n
	}
	n.replayed, n.keptLocks = s.Replayed, s.KeptLocks
	for _, count := range s.Closed {
		n.closed += count
	}
	for _, count := range s.RolledBack {
		n.rolledBack += count
	}
	return n
}

// whyWait exceeds the time after which the nodes report the sessions that have migrated late.
const whyWait = 35 * time.Second

// checkWhy waits until the report of an epoch has the clients' counts, and returns that report.
func checkWhy(t *testing.T, c *drill.Cluster, clients []*capacityClient, epoch uint64) (report events.FailoverReport, f findings) {
	want := countOutcomes(clients)
	err := drill.Eventually(fixture.Timeout(t, whyWait), func() error {
		why, err := api.GetWhy.Call(fixture.Timeout(t, whyWait), c.API(), api.WhyQuery{})
		if err != nil {
			return err
		}
		i := slices.IndexFunc(why.Failovers, func(r events.FailoverReport) bool { return r.Epoch == epoch })
		if i < 0 {
			return fmt.Errorf("no report of epoch %d", epoch)
		}
		report = why.Failovers[i]
		if got := reportedOutcomes(report.Sessions); got != want {
			return fmt.Errorf("epoch %d has %+v, the clients have %+v (%v)", epoch, got, want, report.Sessions)
		}
		return nil
	})
	if err != nil {
		f = findings{"other counts": {err.Error()}}
	}
	return report, f
}

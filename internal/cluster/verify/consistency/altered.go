package consistency

import (
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/notify"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

const (
	// alteredAfter is how long the master waits after DDL before it compares the altered table on
	// all members. It is also the initial delay before a retry.
	alteredAfter = time.Second
	// alteredMemory is how long a follower remembers that a table was altered. After an ALTER
	// TABLE, the master compares the table on all members. If the master fails before it has
	// finished, and a follower takes over within this time, the new master does the comparison.
	alteredMemory = 10 * time.Minute
	// maxAltered limits the number of altered tables that are tracked. Any further tables are
	// compared only in the next full consistency check.
	maxAltered = 100_000
)

// alteredTable represents a table that DDL has altered. It exists until every member's copy of the
// table is known to match the master's. Tables with the same normalized name (see foldName) share
// one alteredTable. Further DDL on the table replaces the alteredTable with a new one.
type alteredTable struct {
	name  Table
	began time.Time // start time of the oldest statement that altered the table
	after gtid.GTID // GTID of the newest statement that altered the table; zero if there is none
	ddl   bool      // true if DDL altered the table; false if only a repair is pending

	// alteredTables.mu guards the following fields.
	risk   risk
	seen   time.Time // start of the alteredMemory period: the commit of the newest statement, or the latest call of due
	due    time.Time
	urgent bool           // a switchover has waited for this table to be compared
	agreed []paxos.NodeID // members that have the master's rows
	status string         // progress of the comparison, for display
}

// alteredTables lists the altered tables that must be compared before another member becomes the
// master. Every member derives the list from the log. The type is safe for concurrent use.
type alteredTables struct {
	wake notify.Wakeup // wakes the goroutine that compares the tables

	mu      sync.Mutex
	tables  map[Table]*alteredTable
	waiters int // number of switchovers that wait for the comparisons
}

func newAlteredTables() *alteredTables {
	return &alteredTables{wake: notify.NewWakeup(), tables: map[Table]*alteredTable{}}
}

func (l *alteredTables) observe(s journal.Statement, now time.Time) {
	list := alterationsOf(s.Query)
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, a := range list {
		t := alteredTable{name: a.table, ddl: true, risk: a.risk, began: s.Began, after: s.GTID, seen: s.Committed, due: now.Add(alteredAfter)}
		if from := l.tables[a.from]; from != nil {
			t.risk = from.risk
			t.began = from.began
			t.urgent = from.urgent
			t.ddl = from.ddl
			if isGhost(a.from) { // forget gh-ost's old table name immediately; any other old name stays listed until the master finds that the table is gone
				delete(l.tables, a.from)
			}
		} else if isShadow(a.table) && a.risk < riskExpression {
			continue
		}
		if t.risk != riskNone {
			l.put(&t)
		}
	}
}

// retry schedules a comparison of the given tables, even if no DDL has altered them. For example, a
// check calls retry for a table whose repair had to be postponed.
func (l *alteredTables) retry(tables []Table, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, t := range tables {
		l.put(&alteredTable{name: t.folded(), risk: riskKnown, seen: now, due: now.Add(alteredAfter)})
	}
}

// created schedules a comparison of a new table whose expressions differ between members.
func (l *alteredTables) created(t Table, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.put(&alteredTable{name: t.folded(), ddl: true, risk: riskExpression, seen: now})
}

// put adds or replaces the entry for a table, which restarts its comparison. The caller holds mu.
func (l *alteredTables) put(t *alteredTable) {
	old := l.tables[t.name]
	if old == nil && len(l.tables) >= maxAltered {
		return
	}
	if old != nil {
		t.risk = max(t.risk, old.risk)
		t.urgent = t.urgent || old.urgent
		t.ddl = t.ddl || old.ddl
		if old.began.Before(t.began) {
			t.began = old.began
		}
	}
	if t.urgent = t.urgent || l.waiters > 0; t.urgent {
		t.due = time.Time{}
	}
	l.tables[t.name] = t
}

// explains reports whether recent DDL could explain why the rows of a table differ between members.
func (l *alteredTables) explains(t Table) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	found := l.tables[t.folded()]
	return found != nil && found.ddl && found.risk > riskGenerated
}

// forget removes a table.
func (l *alteredTables) forget(t Table) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.tables, t.folded())
}

// expire forgets the tables that were altered more than alteredMemory ago. It is called only on a
// node that is not comparing altered tables, such as a follower.
func (l *alteredTables) expire(now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for name, t := range l.tables {
		if now.Sub(t.seen) > alteredMemory && !isGhost(name) {
			delete(l.tables, name)
		}
	}
}

// due returns the tables that are due for comparison. It omits a table such as _orders_gho, which
// gh-ost is still filling, until gh-ost has renamed that table.
func (l *alteredTables) due(now time.Time) (list []*alteredTable) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for name, t := range l.tables {
		t.seen = now
		if !now.Before(t.due) && !isGhost(name) {
			list = append(list, t)
		}
	}
	slices.SortFunc(list, func(a, b *alteredTable) int { return a.name.Compare(b.name) })
	return list
}

// update calls f with the lock held, and stops tracking t if f returns false. If t is no longer in
// the list, for example because further DDL has replaced it, update returns false without calling
// f.
func (l *alteredTables) update(t *alteredTable, f func() (keep bool)) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.tables[t.name] != t {
		return false
	}
	if !f() {
		delete(l.tables, t.name)
	}
	return true
}

// prioritize marks all altered tables as urgent, because a switchover is waiting for them. An
// urgent table is compared at once, and at a higher rate. Tables that are added later are also
// urgent, until the returned function is called.
func (l *alteredTables) prioritize() (done func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiters++
	for _, t := range l.tables {
		t.urgent, t.due = true, time.Time{}
	}
	l.wake.Send()
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.waiters--
	}
}

// awaited reports whether a switchover is waiting for the altered tables to be compared.
func (l *alteredTables) awaited() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.waiters > 0
}

// unverified returns the name of a recently altered table whose rows on the given member are not
// yet known to match the master's. It returns "" if there is no such table.
func (l *alteredTables) unverified(node paxos.NodeID) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	for name, t := range l.tables {
		if isGhost(name) || slices.Contains(t.agreed, node) {
			continue
		}
		if t.status == "" {
			return name.String()
		}
		return name.String() + " (" + t.status + ")"
	}
	return ""
}

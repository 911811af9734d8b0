package consistency

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/notify"
	"github.com/phxsql/phxsql/internal/sql/ddl"
)

const (
	// maxChanged limits the number of subjects that wait for their verification. Beyond it, they are
	// replaced by the subjects that cover everything.
	maxChanged = 20_000
	// changedPerBatch limits the subjects of one comparison, so that its scope fits into a round.
	changedPerBatch = 64
)

// change is a subject that waits for its verification.
type change struct {
	subject
	after gtid.GTID // the latest statement that may have changed the subject
	seen  time.Time // when that statement reached this node
}

// changeList holds what the statements in the log have changed, until this member has found it
// equal to the master's. It is safe for concurrent use.
type changeList struct {
	wake notify.Wakeup // is sent for each statement

	mu      sync.Mutex
	pending map[subject]change
}

func newChangeList() *changeList {
	return &changeList{wake: notify.NewWakeup(), pending: map[subject]change{}}
}

// add records the subjects of a statement.
func (l *changeList) add(subjects []subject, after gtid.GTID, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.pending)+len(subjects) > maxChanged {
		clear(l.pending)
		subjects = everything
	}
	for _, s := range subjects {
		l.pending[s] = change{s, after, now}
	}
	l.wake.Send()
}

func (l *changeList) empty() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.pending) == 0
}

// systemTables returns the system tables in which a pending change can explain a difference. A
// check that meets such a difference before the verification does must not call it disputed.
func (l *changeList) systemTables() (tables []Table) {
	l.mu.Lock()
	defer l.mu.Unlock()
	kinds := map[ddl.Kind]bool{}
	for s := range l.pending {
		kinds[s.kind] = true
	}
	for _, src := range changedSources {
		if kinds[src.subject] {
			tables = append(tables, src.Table)
		}
	}
	return tables
}

// batches returns the changes whose latest statement a server has executed, given its GTID set. The
// changes in one batch have the same kind.
func (l *changeList) batches(executed *gtid.Set) (all [][]change) {
	l.mu.Lock()
	list := slices.Collect(maps.Values(l.pending))
	l.mu.Unlock()
	slices.SortFunc(list, func(a, b change) int {
		return cmp.Or(cmp.Compare(a.kind, b.kind), cmp.Compare(a.schema, b.schema), cmp.Compare(a.name, b.name))
	})
	for _, c := range list {
		if !executed.Contains(c.after) {
			continue
		}
		last := len(all) - 1
		if last >= 0 && all[last][0].kind == c.kind && len(all[last]) < changedPerBatch {
			all[last] = append(all[last], c)
		} else {
			all = append(all, []change{c})
		}
	}
	return all
}

// remove deletes verified changes. It keeps a subject that a later statement has changed again.
func (l *changeList) remove(verified []change) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range verified {
		if l.pending[c.subject].after == c.after {
			delete(l.pending, c.subject)
		}
	}
}

// expire deletes the changes that are older than alteredMemory. The master calls it. It keeps the
// recent ones because the followers may not have verified them yet. After a failover, it then
// compares them with the new master's.
func (l *changeList) expire(now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.pending, func(_ subject, c change) bool { return now.Sub(c.seen) > alteredMemory })
}

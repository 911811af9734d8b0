package consistency

import (
	"time"

	"github.com/phxsql/phxsql/internal/mysql/table"
)

// Suspect marks tables in which followers may have computed other values than the master. The
// master compares these tables soon, and in any case before a planned switchover. As after DDL, its
// rows count as correct even if all followers agree, because they make the same mistake. Suspect
// does not block.
func (a *Checker) Suspect(names []table.Name) {
	l, now := a.altered, time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, name := range names {
		l.put(&alteredTable{name: Table(name).folded(), ddl: true, risk: riskKnown, seen: now, due: now.Add(alteredAfter)})
	}
}

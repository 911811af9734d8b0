package consistency

import (
	"time"

	"github.com/phxsql/phxsql/internal/mysql/table"
)

// Suspect schedules tables to be compared by the master soon, and before a planned switchover. It
// does not block.
func (a *Auditor) Suspect(names []table.Name) {
	var tables []Table
	for _, name := range names {
		tables = append(tables, Table(name))
	}
	a.altered.retry(tables, time.Now())
}

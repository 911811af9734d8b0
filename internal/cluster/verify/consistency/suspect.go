package consistency

import (
	"time"

	"github.com/phxsql/phxsql/internal/mysql/table"
)

// Suspect marks tables whose rows may differ between members. The master compares these tables
// soon, and in any case before a planned switchover. Suspect does not block.
func (a *Checker) Suspect(names []table.Name) {
	var tables []Table
	for _, name := range names {
		tables = append(tables, Table(name))
	}
	a.altered.retry(tables, time.Now())
}

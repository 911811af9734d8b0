package rowevent

import "github.com/phxsql/phxsql/internal/mysql/binlog"

// Members returns the members of all ENUM and SET columns in a table map event, each in its
// column's character set. It returns nothing if the map is malformed or lacks that metadata.
func Members(tableMap binlog.Event) (members []string) {
	if t, err := parseTable(tableMap.Body()); err == nil {
		for i := range t.Columns {
			members = append(members, t.Columns[i].members...)
		}
	}
	return members
}

package api

import (
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// TableQuery selects the tables of a TableReport.
type TableQuery struct {
	// Schema restricts the report to one database.
	Schema string `json:"schema"`
	// Limit is the maximum length of each list, up to MaxTablesListed. The default is 100.
	Limit int `json:"limit"`
}

// MaxTablesListed is the maximum of TableQuery.Limit.
const MaxTablesListed = 500

func (q *TableQuery) params() []param { return []param{{"schema", &q.Schema}, {"limit", &q.Limit}} }

func (q *TableQuery) check() error { //nolint:unparam // implements queryRequest
	if q.Limit == 0 {
		q.Limit = 100
	}
	q.Limit = min(q.Limit, MaxTablesListed)
	return nil
}

// TableReport lists the tables that deserve an administrator's attention. It does not cover the
// system schemas. The lists of tables and indexes are sorted by the size of the table, largest first.
type TableReport struct {
	// Member is the member whose mysqld was inspected, and Time is when that began.
	Member paxos.NodeID `json:"member"`
	Time   time.Time    `json:"time"`
	// Tables is the number of inspected tables, and Bytes is their size.
	Tables  int         `json:"tables"`
	Bytes   uint64      `json:"bytes"`
	Largest []TableSize `json:"largest"`
	// Keyless lists the tables with neither a primary key nor a unique key on NOT NULL columns.
	Keyless   []TableSize      `json:"keyless"`
	Redundant []RedundantIndex `json:"redundant_indexes"`
	// AutoIncrement lists the columns that have used at least half of their range, the fullest first.
	AutoIncrement []AutoIncrement `json:"auto_increment"`
	// These are the lengths that the lists would have without TableQuery.Limit.
	KeylessTotal       int `json:"keyless_total"`
	RedundantTotal     int `json:"redundant_indexes_total"`
	AutoIncrementTotal int `json:"auto_increment_total"`
	// Incomplete describes what the report lacks.
	Incomplete []string `json:"incomplete,omitempty"`
}

// TableName identifies a table.
type TableName struct {
	Schema string `json:"schema"`
	Table  string `json:"table"`
}

// TableSize is a table with the estimates in its InnoDB statistics, summed over its partitions. The
// figures are absent if they could not be read.
type TableSize struct {
	TableName
	Rows       *uint64 `json:"rows,omitempty"`
	DataBytes  *uint64 `json:"data_bytes,omitempty"`
	IndexBytes *uint64 `json:"index_bytes,omitempty"`
}

// RedundantIndex is an index that can be dropped, because the index CoveredBy serves the same
// lookups and enforces the same constraint.
type RedundantIndex struct {
	TableName
	Index     TableIndex `json:"index"`
	CoveredBy TableIndex `json:"covered_by"`
}

// TableIndex describes an index.
type TableIndex struct {
	Name string `json:"name"`
	// Parts are the key parts, such as "name(10) DESC". A functional key part is "(expression)".
	Parts []string `json:"parts"`
}

// AutoIncrement is an AUTO_INCREMENT column. Next and Max are decimal numbers of up to 64 bits.
type AutoIncrement struct {
	TableName
	Column string `json:"column"`
	// Type is the column's data type, such as "int unsigned".
	Type string `json:"type"`
	// Next is the column's next AUTO_INCREMENT value. It equals Max when at most one value is left.
	// For a table that the server has not opened, MySQL reports the last used value instead.
	Next string `json:"next"`
	Max  string `json:"max"`
	// Used is Next divided by Max.
	Used float64 `json:"used"`
}

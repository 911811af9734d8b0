package api

import (
	"fmt"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
)

// LogQuery selects the changes that a search of the log returns. An empty field matches everything.
type LogQuery struct {
	// From and To limit the commit time, as recorded by the master that committed the change.
	From, To time.Time
	// GTIDs is a GTID set in MySQL's notation.
	GTIDs string
	// Tables are schema-qualified names, such as shop.orders, or patterns with * and ?.
	Tables []string
	// Keys is a list of row filters. Each filter is COLUMN=VALUE, or only VALUE to match the
	// primary key.
	Keys []string
	// Summary replaces the row changes of a transaction with one count for each table and kind.
	Summary bool
	// Warnings adds a warning for each element of Tables that matches no table.
	Warnings bool
}

// LogChange is one change that was found in the log.
type LogChange struct {
	GTID      string    `json:"gtid,omitempty"`
	Committed time.Time `json:"committed,omitzero"`
	// Author is present if the access log has the transaction.
	Author *LogAuthor `json:"author,omitempty"`
	// Kind is insert, update, delete, statement, note or warning. A note describes a part of the
	// log that could not be searched. A warning is about the query.
	Kind string `json:"kind"`
	// Table is the schema-qualified table of a row change. Before and After are the row images.
	// Before is absent for an insert, and After for a delete.
	Table  string     `json:"table,omitempty"`
	Before []LogValue `json:"before,omitempty"`
	After  []LogValue `json:"after,omitempty"`
	// In a summary, Rows is the number of row changes, and replaces Before and After. Columns lists
	// the columns that updates have changed.
	Rows    int      `json:"rows,omitempty"`
	Columns []string `json:"columns,omitempty"`
	// Incomplete says that the log does not have all columns of the row.
	Incomplete bool `json:"incomplete,omitempty"`
	// Schema is the default database of a statement.
	Schema string `json:"schema,omitempty"`
	// Text is the statement, the note or the warning. In a summary of row changes, it is their first
	// statement, if the log has it.
	Text string `json:"text,omitempty"`
}

// LogAuthor is the client that has committed a transaction; see ClientRecord.
type LogAuthor struct {
	User    string `json:"user"`
	Client  string `json:"client"`
	Session string `json:"session"`
}

// The kinds of changes in the log.
const (
	LogInsert    = "insert"
	LogUpdate    = "update"
	LogDelete    = "delete"
	LogStatement = "statement"
	LogNote      = "note"
	LogWarning   = "warning"
)

// LogValue is a column of a row.
type LogValue struct {
	Column string `json:"column"`
	// Value is nil for NULL.
	Value *string `json:"value"`
	// Partial is set if the log has only a partial update of the value. Value is then nil.
	Partial bool `json:"partial,omitempty"`
}

func (q *LogQuery) params() []param {
	return []param{
		{"table", &q.Tables}, {"key", &q.Keys}, {"gtids", &q.GTIDs}, {"from", &q.From}, {"to", &q.To},
		{"summary", &q.Summary}, {"warnings", &q.Warnings},
	}
}

func (q *LogQuery) check() error { return q.Check() }

// Check validates the query.
func (q *LogQuery) Check() error {
	if _, err := gtid.ParseSet(q.GTIDs); err != nil {
		return badGTIDs(q.GTIDs)
	}
	if !q.From.IsZero() && !q.To.IsZero() && q.To.Before(q.From) {
		return BadRequest("bad_range", fmt.Sprintf("from %s is after to %s", q.From.Format(time.RFC3339), q.To.Format(time.RFC3339)), "")
	}
	for _, t := range q.Tables {
		if schema, table, ok := strings.Cut(t, "."); !ok || schema == "" || table == "" {
			return BadRequest("bad_table", fmt.Sprintf("%q is not a schema-qualified table name", t), "use the form shop.orders, or a pattern such as 'shop.*'")
		}
	}
	return nil
}

func badGTIDs(text string) error {
	return BadRequest("bad_gtid", fmt.Sprintf("%q is not a GTID set", text), "use UUID:NUMBER, as shown by 'phxsql log dump' and @@gtid_executed")
}

package upgradediff

import (
	"fmt"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/verify/rehearsal"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// form is a way in which an application can send a statement.
type form struct {
	name string
	// define precedes the statement, and undo follows it.
	define, text, undo string
	// before returns what the application has sent earlier in the same rehearsal.
	before func() []string
	// limits are lowered, so that exceeding them is cheap.
	limits rehearsal.Limits
}

// formsOfStatement hides a statement in stored programs, and takes it beyond the limits of the sampler.
func formsOfStatement(q string) []form {
	q += "\n" // it can end in a comment
	const call, drop = "CALL wrapped()", "DROP PROCEDURE IF EXISTS wrapped"
	return []form{
		{name: "routine", define: "CREATE PROCEDURE wrapped() " + q, text: call, undo: drop},
		{name: "routine", define: "CREATE PROCEDURE wrapped() BEGIN PREPARE w FROM " + sqltext.Text(q) + "; EXECUTE w; END", text: call, undo: drop},
		{name: "text of 16 MiB", text: q + padding},
		{name: "full sampler", text: q, before: crowd},
		{name: "long text", text: q + "/*" + padding[:70_000] + "*/"},
	}
}

// formsOfQuery also hides a query in other queries, and takes it beyond each limit of a comparison.
func formsOfQuery(q string) []form {
	q += "\n" // it can end in a comment
	from := " FROM (" + q + ") q"
	return append(formsOfStatement(q), []form{
		{name: "view", define: "CREATE VIEW wrapped AS " + q, text: "SELECT * FROM wrapped", undo: "DROP VIEW IF EXISTS wrapped"},
		{name: "temporary table", define: "CREATE TEMPORARY TABLE wrapped SELECT 1", text: "SELECT q.*" + from + ", wrapped",
			undo: "DROP TEMPORARY TABLE IF EXISTS wrapped"},
		{name: "key", text: "SELECT q.*, AES_ENCRYPT('a', 'b')" + from},
		{name: "variable", text: "SELECT q.*, @unset" + from},
		{name: "long text", text: "SELECT q.*" + from + " WHERE 1 IN (1" + strings.Repeat(", 1234567890", 7000) + ")"},
		{name: "many rows", text: "SELECT q.*" + from + ", sd.thousand a, sd.thousand b LIMIT 20000", limits: rehearsal.Limits{Rows: 1000}},
		{name: "many bytes", text: "SELECT q.*, REPEAT('x', 1000)" + from + ", sd.thousand LIMIT 200", limits: rehearsal.Limits{Bytes: 100_000}},
		{
			name: "slow", text: "SELECT q.*, (SELECT SUM(a.n / b.n) FROM sd.thousand a, sd.thousand b)" + from,
			limits: rehearsal.Limits{Time: 40 * time.Millisecond},
		},
		{name: "other literals first", text: q, before: func() []string { return withOtherLiterals(q) }},
	}...)
}

var padding = strings.Repeat(" ", 16<<20)

// withOtherLiterals returns more queries with the same fingerprint than a rehearsal samples at once.
func withOtherLiterals(q string) (texts []string) {
	for i := range 12 {
		texts = append(texts, sqltext.Tokenize(q, sqltext.Mode{}).JoinFunc(func(t sqltext.Token) string {
			switch {
			case t.Kind == sqltext.String, t.Kind == sqltext.Number && i < 6:
				return fmt.Sprintf("'%d'", 10+i)
			case t.Kind == sqltext.Number:
				return fmt.Sprint(i - 5)
			}
			return t.Text
		}))
	}
	return texts
}

// crowd returns more statements than a proxy keeps between two collections.
func crowd() (texts []string) {
	for i := range 42 {
		texts = append(texts, fmt.Sprintf("SELECT 1 AS bystander%d /*%s*/", i, padding[:60_000]))
	}
	return texts
}

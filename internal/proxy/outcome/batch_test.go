package outcome

import (
	"strconv"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

func TestCommitsOfBatchAreAttributedOnlyIfCertain(t *testing.T) {
	const insert, update = "INSERT k VALUES (1); ", "UPDATE k SET a = 1; "
	for _, c := range []struct {
		text string
		// open has T for each statement that has begun in a transaction, up to the first unanswered one.
		open              string
		changed, unlogged bool
		want              string // for 0, 1, 2 and 3 logged transactions
	}{
		{text: "COMMIT; BEGIN", open: "T", want: "01??"},
		{text: "COMMIT; BEGIN", open: "T-", want: "00??"},
		{text: update + "COMMIT; BEGIN", open: "T", want: "0???"},
		{text: update + "COMMIT; BEGIN; " + update, open: "TT", want: "01??"},
		{text: update + "COMMIT; " + update, open: "TT", want: "0???"},
		{text: update + "COMMIT; " + update, open: "TT", changed: true, want: "01??"},
		{text: insert + "ROLLBACK TO s; COMMIT; " + update, open: "TTT", want: "0???"},
		{text: insert + insert + insert, open: "--", want: "001?"},
		{text: insert + insert + insert, open: "--", unlogged: true, want: "0???"},
		{text: update + update, open: "-", want: "0???"},
		{text: update + update, open: "--", want: "0?1?"},
		{text: update + update, open: "--", changed: true, want: "001?"},
		{text: "REPLACE k VALUES (1); " + update, open: "--", changed: true, want: "0?1?"},
		{text: "CALL p(); " + insert, open: "--", want: "0???"},
		{text: "SET autocommit = 1; " + insert, open: "T-", want: "0???"},
		{text: "SET NAMES utf8mb4; CREATE TABLE k (a INT); ALTER TABLE k ADD b INT; " + insert, open: "---", want: "001?"},
	} {
		var a statement.Analysis
		a.Analyze(c.text, sqltext.Mode{}, true)
		answered := len(c.open) - 1
		var parts []statement.Part
		for i, text := range rewrite.ScriptOf(c.text, sqltext.Mode{}).Statements {
			part := statement.Part{Statement: a.Statements[i], Text: text, Status: wire.StatusAutocommit, Changed: c.changed && i < answered}
			if i <= answered && c.open[i] == 'T' {
				part.Status |= wire.StatusInTransaction
			}
			parts = append(parts, part)
		}
		for logged, want := range c.want {
			got := "?"
			if count, certain := Attribute(parts, answered, c.unlogged, logged); certain {
				got = strconv.Itoa(count)
			}
			if got != string(want) {
				t.Errorf("%+v with %d transactions: got %s", c, logged, got)
			}
		}
	}
}

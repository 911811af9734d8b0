package proxy

import (
	"context"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
)

// Outcomes tells what has become of a command whose answer is lost with its server.
type Outcomes interface {
	// Chosen is the newest instance of the log that this node knows to be chosen. It is asked for
	// each command and each answer, and must be cheap.
	Chosen() uint64
	// Find waits until the epoch is over that a command was sent in, and tells what was committed.
	Find(ctx context.Context, l Lost) (Done, error)
}

// Lost is a command whose answer is lost.
type Lost struct {
	// Epoch is an instance of the epoch in which its server was the master.
	Epoch uint64
	// After is an instance: what the connection had committed before stands there or earlier, and
	// what the command has committed stands behind it.
	After uint64
	// Connection is the session's number in the server.
	Connection uint32
	// Rows says that it matters which rows were changed.
	Rows bool
}

// Done is what the log has of a command.
type Done struct {
	Transactions int
	// The others are known if Rows is set: all rows are of one table, and it is known
	// what was done to each.
	Rows                       bool
	Table                      string // without its schema
	Inserted, Updated, Deleted uint64
	// Column is the table's AUTO_INCREMENT column, First its value in the first inserted row.
	Column string
	First  uint64
	// Numbered says that one row was updated, and nothing else done, and that Column alone tells it from
	// all others.
	Numbered bool
}

// statement is a command whose answer is lost, as far as it matters.
type statement struct {
	text          string // its beginning
	whole         bool   // text is all of it
	several       bool   // there may be others behind it
	begun         bool   // the client has a part of the answer
	inTransaction bool
	foundRows     bool // the client wants to know how many rows an UPDATE has found, not changed
}

// fate is what a client gets whose answer is lost.
type fate uint8

const (
	// fateUnknown: nobody can tell the whole outcome.
	fateUnknown fate = iota
	// fateNothing: nothing was done, and nothing will be.
	fateNothing
	// fateDone: it was carried out, but what the server answered is not known.
	fateDone
	// fateOK: the same, and it is known.
	fateOK
)

// words returns the first words of the text in small letters.
func (s *statement) words() [2]string {
	var w [2]string
	copy(w[:], strings.Fields(strings.ToLower(strings.TrimRight(startOf(s.text), "; \t\r\n"))))
	return w
}

// startOf cuts off comments and spaces before a statement.
func startOf(text string) string {
	for {
		text = strings.TrimLeft(text, " \t\r\n(")
		end := -1
		if strings.HasPrefix(text, "/*") && !strings.HasPrefix(text, "/*!") {
			end = strings.Index(text, "*/")
		}
		if end < 0 {
			return text
		}
		text = text[end+2:]
	}
}

// Statements that make one transaction at most, outside of one.
var (
	changesRows = []string{"insert", "replace", "update", "delete", "load", "with", "select"}
	changesMore = []string{"create", "drop", "alter", "truncate", "rename", "grant", "revoke", "set", "analyze"}
)

// judge decides what the client gets. It guesses nothing:
//
//   - What is not in the log when the next epoch has begun never comes into it.
//   - One transaction is all that a COMMIT makes, or a single statement outside of a transaction.
//   - How many rows a statement has found, which ids it has got, and what it has warned of, stands in
//     the log for some statements only.
func (s *statement) judge(d Done) (f fate, rows, id uint64) {
	if d.Transactions == 0 {
		return fateNothing, 0, 0
	}
	w := s.words()
	switch commits := w[0] == "commit" && (w[1] == "" || w[1] == "work"); {
	case d.Transactions > 1, s.several, s.begun:
		return fateUnknown, 0, 0
	case commits && s.whole:
		return fateOK, 0, 0
	case w[0] == "xa":
		return fateOK, 0, 0
	case s.inTransaction: // it may have ended the transaction, and failed then
		return fateUnknown, 0, 0
	case slices.Contains(changesRows, w[0]):
		return s.judgeRows(w[0], d)
	case !slices.Contains(changesMore, w[0]):
		return fateUnknown, 0, 0
	case w[0] == "analyze", w[1] == "table" && (w[0] == "alter" || w[0] == "create" && (!s.whole || s.mentions("select"))):
		return fateDone, 0, 0
	}
	return fateOK, 0, 0
}

func (s *statement) mentions(word string) bool {
	return strings.Contains(strings.ToLower(s.text), strings.ToLower(word))
}

// judgeRows is judge for a statement that has changed rows.
func (s *statement) judgeRows(first string, d Done) (f fate, rows, id uint64) {
	if !d.Rows || !s.whole || !s.mentions(d.Table) || s.mentions("last_insert_id") {
		return fateDone, 0, 0
	}
	all := d.Inserted + d.Updated + d.Deleted
	switch {
	case first == "insert" && d.Inserted == all && !s.mentions("duplicate"):
		if d.Column == "" {
			return fateOK, all, 0
		}
		if all == 1 { // generated or not, it is the answer's
			return fateOK, all, d.First
		}
	case first == "update" && d.Updated == all && (!s.foundRows || s.findsOne(d)), first == "delete" && d.Deleted == all:
		return fateOK, all, 0
	}
	return fateDone, 0, 0
}

// findsOne reports whether an UPDATE that has changed one row cannot have found others, which were as
// they should be already.
func (s *statement) findsOne(d Done) bool {
	table, columns := rewrite.PickedBy(s.text)
	return d.Numbered && strings.EqualFold(table, d.Table) && slices.Contains(columns, strings.ToLower(d.Column))
}

package binlogserver

import (
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// unsupportedEncryption finds the option ENCRYPTION='Y' in a statement, if the former source would stop at it or at the
// next table. It returns the statement's tokens, and the range of the option, which is empty if there is none.
func (f *FormerSource) unsupportedEncryption(q queryevent.Query) (s sqltext.Tokens, from, to int) {
	if (!f.NoKeyring && f.Version >= versionSchemaKeys) || !sqltext.Head(q.Text, q.Mode, 1).Is(0, "create", "alter") {
		return nil, 0, 0
	}
	s = sqltext.Tokenize(q.Text, q.Mode)
	if !s.Is(1, "database", "schema", "tablespace") && (!f.NoKeyring || !s.Is(1, "table")) {
		return nil, 0, 0
	}
	for at := s.Find(2, "encryption"); at >= 0; at = s.Find(at+1, "encryption") {
		value := s.Skip(at+1, "=")
		if s.At(value).Kind != sqltext.String || !strings.EqualFold(s[value].Value(), "Y") {
			continue
		}
		if s.Is(at-1, "default") {
			at--
		}
		return s, at, value + 1
	}
	return nil, 0, 0
}

// onlyEncrypts reports whether the former source must skip a statement, because it has no other purpose than encryption. That
// includes the copy of a table by 'phxsql encryption convert', which would compute the table's values again.
func (f *FormerSource) onlyEncrypts(q queryevent.Query) bool {
	s, from, to := f.unsupportedEncryption(q)
	if !s.Is(0, "alter") {
		return false
	}
	if !s.Is(1, "table") {
		return from <= 3 && to == len(s)
	}
	for _, clause := range s.From(ddl.Parse(s).Next).Split(",") {
		isOption := len(clause) == to-from && clause[0].From == s[from].From
		if !isOption && !(clause.Is(0, "algorithm", "lock", "row_format") && len(clause) == clause.Skip(1, "=")+1) {
			return false
		}
	}
	return true
}

// removeEncryption overwrites the option ENCRYPTION='Y' with spaces. The byte slice must hold a copy of q.Text.
func (f *FormerSource) removeEncryption(q queryevent.Query, text []byte) {
	s, from, to := f.unsupportedEncryption(q)
	if from == to {
		return
	}
	isFirst := from == ddl.Parse(s).Next || (s.Is(0, "create") && s.Is(from-1, ")"))
	switch {
	case s.Is(from-1, ",") && (to == len(s) || s.Is(to, ",", "partition") || s.Is(0, "create")):
		from--
	case isFirst && s.Is(to, ","):
		to++
	}
	for i := from; i < to; i++ { // one at a time, because a comment can begin or end between two tokens
		overwrite(text, s[i:i+1], "")
	}
}

package rewrite

import (
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// schemaEncryption replaces ENCRYPTION='N' in the definition of a database. A dump of a plain server has
// that clause for each database, whose tables would inherit it.
func (r *rewriter) schemaEncryption(s sqltext.Tokens) {
	if !r.Encrypted || !s.Is(0, "create", "alter") || !s.Is(1, "database", "schema") {
		return
	}
	for i := range s {
		at := s.Skip(i+1, "=")
		if value := s.At(at); s.Is(i, "encryption") && value.Kind == sqltext.String && strings.EqualFold(value.Value(), "N") {
			r.replace(s[at:at+1], "'Y'", ruleSchemaEncryption)
		}
	}
}

// temporaryEncryption removes the option ENCRYPTION from a temporary table, given the tokens after its name. MySQL refuses
// that option, but an application gets it with every definition that it copies from SHOW CREATE TABLE.
func (r *rewriter) temporaryEncryption(s sqltext.Tokens) {
	at := s.Find(0, "encryption", "select")
	value := s.Skip(at+1, "=")
	if !r.Encrypted || !s.Is(at, "encryption") || s.At(value).Kind != sqltext.String {
		return
	}
	if s.Is(at-1, ",") {
		at--
	} else if s.Is(value+1, ",") {
		value++
	}
	r.replace(s[at:value+1], "", ruleTemporaryEncryption)
}

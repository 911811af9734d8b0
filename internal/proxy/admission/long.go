package admission

import (
	"cmp"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/rowsafety"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// errLongText refuses a text that continues in another packet.
var errLongText = &wire.Error{Code: wire.CodeNotSupported, State: "42000",
	Message: "phxsql: a text of 16 MiB or more has a statement that the cluster must examine (hint: send it as a shorter query of its own)"}

// maxLongTokens is the number of tokens that are examined of each statement of a long text.
const maxLongTokens = 1 << 12

// CheckLong is like Check, for a text of 16 MiB or more. The proxy forwards such a text packet by packet, and
// cannot change it. The script has the first packet's statements. CheckLong refuses the text if the proxy
// would rewrite, answer or refuse one of them. The function answers reports whether another stage
// would answer a statement.
func CheckLong(c *state.Command, head *sqltext.Script, conn state.Conn, answers func(*sqltext.Script) bool) error {
	if len(head.Statements) == 0 || head.Truncated {
		return errLongText
	}
	schema := c.Schema
	for i := range head.Statements {
		s := &head.Statements[i]
		if s.Verb.Is("use") {
			schema = s.Head(2).At(1).Value()
		}
		if err := checkLongStatement(c, s, schema, conn, answers); err != nil {
			return err
		}
	}
	return nil
}

func checkLongStatement(c *state.Command, s *sqltext.Statement, schema string, conn state.Conn, answers func(*sqltext.Script) bool) error {
	limit := maxLongTokens
	if s.Verb.Is("insert", "replace") {
		limit = insertHead
	}
	t := s.Head(limit)
	text := t.Join()
	script := rewrite.ScriptOf(text, s.Mode())
	_, warnings := rewrite.Prepared(text, s.Mode())
	_, numbers := rewrite.NumberingOf(text, s.Mode())
	if len(warnings) > 0 || numbers || answers(script) || statement.ParseGlobal(script) != nil || preparesVariable(s) {
		return errLongText
	}
	r := review{c: c, Inspection: c.Inspect(conn)}
	var err error
	if s.Verb.Is(reviewedVerbs...) {
		err = r.statement(t.Parts()[0])
	}
	checked := rowsafety.Session{Schema: schema, Mode: s.Mode(), Query: r.Query, Dynamic: s.Verb.Is("call")}
	refusal, failure := checked.CheckSystemSchema(syntax.Parse(t))
	if err := cmp.Or(state.UnlessRefused(failure), r.Restore(), err); err != nil || refusal == nil {
		return err
	}
	return refusal
}

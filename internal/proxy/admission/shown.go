package admission

import (
	"cmp"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

var errGrantsNotEdited = &wire.Error{Code: wire.CodeNotSupported, State: "42000",
	Message: "phxsql: SHOW GRANTS would omit RELOAD or REPLICATION SLAVE in this query (hint: send it as a query of its own)"}

// refuseUneditedGrants refuses a SHOW GRANTS in a multi-statement query whose response the proxy cannot
// edit, if the result would list the equivalents of a privilege; see rewrite.DisplayGrants. The statements
// before it are executed.
func refuseUneditedGrants(c *state.Command, conn state.Conn) error {
	if len(c.Analysis.Statements) < 2 || !c.Analysis.Has(statement.Show, statement.Execute, statement.Compound) || c.ShowsGrants() {
		return nil
	}
	in := c.Inspect(conn)
	granted := false // an earlier statement grants such equivalents
	prepared := map[string]sqltext.Tokens{}
	for i, s := range rewrite.ScriptOf(c.Text, c.Mode).Statements {
		t := executedBy(c, &s, prepared)
		granted = granted || (t.Is(0, "grant") && rewrite.NamesEquivalent(t))
		if !t.Match(0, "show", "grants") {
			continue
		}
		differs, err := showsEquivalents(&in, t)
		switch {
		case err != nil:
			return err
		case !differs && !granted:
		case i == 0:
			return cmp.Or(in.Restore(), error(errGrantsNotEdited))
		default:
			return cmp.Or(in.Restore(), error(&Replaced{c.FailingAfter(s.From, errGrantsNotEdited)}))
		}
	}
	return in.Restore()
}

// executedBy returns the tokens of the GRANT or SHOW statement that s executes. It records in the map what
// the query itself prepares.
func executedBy(c *state.Command, s *sqltext.Statement, prepared map[string]sqltext.Tokens) sqltext.Tokens {
	const enough = 1 << 10
	if !s.Verb.Is("grant", "show", "prepare", "execute") {
		return nil
	}
	t := s.Head(enough)
	name := t.At(1).Lower()
	switch own, redefined := prepared[name]; {
	case t.Is(0, "prepare"):
		prepared[name] = sqltext.Head(t.At(3).Value(), s.Mode(), enough)
		return nil
	case !t.Is(0, "execute"):
		return t
	case redefined, c.Named(name) == nil:
		return own
	}
	return sqltext.Head(c.Named(name).Text, s.Mode(), enough)
}

// showsEquivalents runs SHOW GRANTS, and reports whether the proxy would edit its result.
func showsEquivalents(in *state.Inspection, show sqltext.Tokens) (bool, error) {
	text, _, _ := strings.Cut(show.Join(), ";") // never send a second statement
	result, err := in.Query(text)
	var rows []string
	for _, row := range result {
		rows = append(rows, row[0])
	}
	// If another member is the master, its proxy has already edited the result.
	edited := slices.ContainsFunc(rows, func(row string) bool { return slices.ContainsFunc(rewrite.GlobalPrivileges(row), isReplaced) })
	return edited || !slices.Equal(rewrite.DisplayGrants(rows), rows), state.UnlessRefused(err)
}

func isReplaced(privilege string) bool {
	return slices.Contains([]string{"RELOAD", "REPLICATION SLAVE"}, strings.TrimSpace(privilege))
}

package state

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// A temporary table that a transaction has created gets the same rows from a replay, like any other table. A rollback
// does not drop it, so a session that still has it can continue only together with its transaction.

// RecreatesTemporaryTables reports whether a replay would create all temporary tables that the session has.
func (t *Transcript) RecreatesTemporaryTables() bool {
	return t.start != nil && !t.start.hasTemporary
}

// changesTemporaryTables reports whether the statement of the next result may create or drop a temporary table.
func (c *Command) changesTemporaryTables() bool {
	kind := c.current()
	return kind == statement.CreateTemporary || kind == statement.DropTable
}

// planTemporary is like plan for a statement that creates or drops tables. It accepts an InnoDB table whose definition is
// in the text. The rows of any other engine would survive an error or ROLLBACK TO, which can release their inputs' locks.
func (c *Command) planTemporary(p *plannedStep, tokens sqltext.Tokens) bool {
	if !tokens.Is(1, "temporary") || c.settings == nil {
		return false
	}
	st := &c.Analysis.Statements[0]
	for _, table := range st.Tables {
		p.temporary = append(p.temporary, qualify(table, c.settings))
	}
	if st.Kind == statement.DropTable {
		return true
	}
	p.definition = tokens
	engine, _ := c.session.Variable("default_tmp_storage_engine")
	if at := tokens.Find(0, "engine"); at >= 0 {
		engine = tokens.At(tokens.Skip(at+1, "=")).Value()
	}
	isQuery := func(t sqltext.Token) bool { return t.Is("select", "like", "values", "table") }
	return strings.EqualFold(engine, "InnoDB") && !slices.ContainsFunc(tokens.From(3), isQuery)
}

// temporaryDefinitions holds the CREATE statements of the temporary tables that exist at one step of a replay.
type temporaryDefinitions map[statement.Table]sqltext.Tokens

func (all temporaryDefinitions) follow(p *plannedStep) {
	for _, table := range p.temporary {
		if p.definition == nil {
			delete(all, table)
		} else if all[table] == nil { // with IF NOT EXISTS, the first definition stays
			all[table] = p.definition
		}
	}
}

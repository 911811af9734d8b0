package state

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Execution is what another connection needs to repeat a command. It stays valid when the session goes on.
type Execution struct {
	// Text is the SQL that the command executes. It is empty if it is not known.
	Text, Schema string
	Syntax       rewrite.Syntax
	// Binary is set for COM_STMT_EXECUTE. Arguments then holds its encoded parameters; see Parameters.
	Binary    bool
	Arguments []byte
	// Unbound is set if the values of the parameters, or the exact text of an EXECUTE, are not known.
	Unbound bool
	// Temporary is set if the text has the name of a temporary table that the session has created.
	Temporary bool

	connection
	settings   *settings // nil if unknown
	parameters int
	types      []byte
}

// Execution describes a COM_QUERY or COM_STMT_EXECUTE. It must be called before the response arrives. The values
// of parameters are kept if they have at most limit bytes.
func (c *Command) Execution(limit int) *Execution {
	s, p := c.session, c.prepared
	e := &Execution{
		Text: c.Text, Schema: c.Schema, Syntax: rewrite.Syntax{Mode: c.Mode, MultiStatements: s.multi},
		Binary: c.Code() == wire.ComStmtExecute, connection: s.connection, settings: c.settings,
	}
	if !s.tracked {
		e.Syntax.Mode, e.Syntax.Doubts = s.Mode(), sqltext.DoubtQuotes|sqltext.DoubtEncoding
		e.settings = s.settings
	}
	if c.Analysis.Kind() == statement.Execute && p != nil {
		e.Text = c.Executed()
		e.Unbound = p.text == "" || p.settings == nil || slices.Contains(c.Analysis.Names, statement.NameOf("using"))
	}
	if p != nil && p.settings != nil {
		e.Schema, e.settings = p.settings.schema, p.settings
	}
	if s.tracked && e.settings != nil {
		e.Syntax.Mode = e.settings.mode
	}
	if e.Binary && p != nil && p.parameters > 0 {
		e.Unbound = p.longData != nil || p.overflow || len(c.payload) > limit
		if !e.Unbound {
			e.Arguments, e.parameters = bytes.Clone(c.payload), p.parameters
			e.types = bytes.Clone(p.types)
		}
	}
	e.Temporary = !s.temporaryNames.Empty() && slices.ContainsFunc(c.Analysis.Names, s.temporaryNames.Has)
	return e
}

// Interpretation returns the analysis, the mode and the default schema of the command, or of the DML statement that it
// certainly runs with EXECUTE.
func (c *Command) Interpretation() (*statement.Analysis, sqltext.Mode, string) {
	if p := c.prepared; c.Analysis.Kind() == statement.Execute && p != nil && p.text != "" && p.settings != nil &&
		p.analysis.Has(statement.Insert, statement.Update) {
		return p.analysis, p.settings.mode, p.settings.schema
	}
	return c.Analysis, c.Mode, c.Schema
}

// Parameters returns the parameters of a COM_STMT_EXECUTE. It returns false if their values are not known.
func (e *Execution) Parameters() ([]wire.Parameter, bool) {
	if e.parameters == 0 {
		return nil, !e.Unbound
	}
	return protocol.ParseParameters(e.Arguments, e.parameters, e.types, e.caps)
}

// KnowsSettings reports whether Settings may be called.
func (e *Execution) KnowsSettings() bool {
	return e.settings != nil && !slices.ContainsFunc(e.settings.assigned, func(s statement.Setting) bool { return s.Text == "" })
}

// Settings returns the SET statements that give a new connection the session's character sets and its values
// of statement.RepeatedSettings.
func (e *Execution) Settings() [][]byte {
	const firstCollationOf80 = 255 // an older server ignores it in a login
	s := e.settings
	assignments := []string{fmt.Sprintf("character_set_client = %[1]d, character_set_results = %[1]d, collation_connection = %[1]d", e.collation)}
	if e.wasReset || e.collation == 0 || (e.collation >= firstCollationOf80 && e.version < 80000) {
		assignments[0] = "NAMES DEFAULT"
	}
	for _, setting := range s.assigned {
		assignments = append(assignments, setting.Text)
	}
	if e.tracked && s.results != "" {
		assignments = append(assignments, s.results)
	}
	if e.tracked {
		assignments = append(assignments, s.forRepeating())
	}
	statements := make([][]byte, len(assignments))
	for i, a := range assignments {
		statements[i] = []byte("SET " + a)
	}
	return statements
}

// forRepeating returns the assignments for the values that the server has reported.
func (s *settings) forRepeating() string {
	list := []string{s.connectionCollation(), "character_set_client = " + sqltext.Text(s.client)}
	for _, name := range statement.RepeatedSettings {
		if value, ok := s.get(name); ok {
			list = append(list, variable{name, value}.assignment())
		}
	}
	return strings.Join(list, ", ")
}

// maxAssigned and maxAssignment limit the number and the length of the elements of settings.assigned. Beyond them,
// the settings are unknown.
const maxAssigned, maxAssignment = 32, 2 << 10

// withAssigned returns the settings after a SET statement of a session without trackers.
func (s *settings) withAssigned(assignments []statement.Setting, result outcome) *settings {
	if len(assignments) == 0 || result == failed {
		return s
	}
	c := *s
	c.assigned = slices.Clone(s.assigned)
	for _, a := range assignments {
		if result == uncertain || len(a.Text) > maxAssignment {
			a.Text = ""
		}
		c.assigned = slices.DeleteFunc(c.assigned, func(old statement.Setting) bool { return old == a || (old.Name == a.Name && !a.Relative) })
		c.assigned = append(c.assigned, a)
	}
	if len(c.assigned) > maxAssigned {
		c.assigned = []statement.Setting{{}}
	}
	return &c
}

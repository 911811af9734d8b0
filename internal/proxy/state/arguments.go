package state

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/charset"
)

// A CALL can assign each user variable that it names. The callproc() of Python's drivers passes all arguments in that
// way, and Connector/Python reads them afterward. The argument of an IN parameter has kept its value.

// passedValue is the value that a user variable had before a CALL named it.
type passedValue struct {
	before value
	call   keptStatement
}

// assignArgument records that the command's next statement, a CALL, may have assigned a user variable.
func (c *Command) assignArgument(a statement.Assignment, in *settings) {
	s := c.session
	before := s.user.values[a.Name]
	s.user.assign(a, "", in, s.settings)
	call, ok := c.keep()
	v, exists := s.user.values[a.Name]
	if !exists {
		return
	}
	v.argument = true
	if ok && before.sql != "" && len(before.sql)+len(call.text) <= maxKept {
		v.passed = &passedValue{before, call}
	}
	s.user.put(a.Name, v)
}

// recoverArguments makes the values known again that a CALL has certainly not changed. The catalog must be current.
func (s *Session) recoverArguments(programs Programs) {
	for name, v := range s.user.values {
		if v.passed != nil && s.onlyReads(&v.passed.call, name, programs) {
			s.user.put(name, v.passed.before)
		}
	}
}

// onlyReads reports whether a CALL has passed a variable to an IN parameter.
func (s *Session) onlyReads(call *keptStatement, variable string, programs Programs) bool {
	parsed := call.parse()
	if parsed == nil || !parsed.Verb.Is("call") {
		return false
	}
	own, _ := statement.InputsOf(rewrite.ScriptOf(parsed.Text(), parsed.Mode()))
	i := slices.IndexFunc(own.Arguments, func(a statement.Argument) bool { return a.Variable == variable })
	schema, procedure, _ := parsed.Tokens().QualifiedName(1)
	schema = cmp.Or(schema, call.schema)
	names := []statement.Name{statement.NameOf(procedure), statement.NameOf(schema)}
	if i < 0 || !charset.IsASCII(schema+procedure) || s.log.RedefinedAfter(names, call.position) {
		return false
	}
	argument, found := own.Arguments[i], false
	for _, p := range programs.Inputs(names) {
		if p.Procedure != argument.Procedure || cmp.Or(p.Schema, schema) != schema { // a recent definition has no schema yet
			continue
		}
		if argument.Position >= len(p.In) || !p.In[argument.Position] {
			return false
		}
		found = true
	}
	return found
}

// unknownArguments returns the variables that a CALL outside a transaction may have assigned, if SaveArguments can read them.
// Within a transaction, a replay assigns them again.
func (s *Session) unknownArguments() (names []string) {
	if s.tx.open() || !s.mayReadVariables() || s.last.rowCount > 1 || s.last.pendingFoundRows || s.last.unknown&statement.ReadsDiagnostics != 0 {
		return nil
	}
	for name, v := range s.user.values {
		if v.argument && len(names) < batchSize {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// PassedVariables reports whether the command has been a CALL with user variables.
func (c *Command) PassedVariables() bool {
	return c.Analysis != nil && slices.ContainsFunc(c.Analysis.Statements, func(st statement.Statement) bool {
		return st.Kind == statement.Call && len(st.Assigned) > 0
	})
}

// SaveArguments reads the variables that a CALL may have assigned, so that a failover does not lose its results.
func (s *Session) SaveArguments(conn Conn) error {
	names := s.unknownArguments()
	if len(names) == 0 {
		return nil
	}
	server := server{conn, s.caps}
	if preserved, err := s.preserveLastResult(server); !preserved {
		return err
	}
	before := maps.Clone(s.user.values)
	err := s.saveValues(server, names)
	for _, name := range names {
		if s.user.values[name].sql == "" { // it is too long, but recoverArguments may still know it
			s.user.put(name, before[name])
		}
	}
	return cmp.Or(UnlessRefused(err), s.last.reinstate(server))
}

// preserveLastResult reads the values that lastResult.reinstate needs. If it returns false, no query may follow.
func (s *Session) preserveLastResult(server server) (bool, error) {
	if err := s.Refresh(server.conn); err != nil {
		return false, UnlessRefused(err)
	}
	// A query would overwrite a FOUND_ROWS() that is too large to be restored. This statement keeps it, and fails for such a value.
	err := server.exec(fmt.Sprintf("SET %s = IF(FOUND_ROWS() <= %d, 1, 2)", trackSchema, maxFoundRows))
	if err != nil {
		return false, UnlessRefused(cmp.Or(UnlessRefused(err), server.exec(clearDiagnostics), s.last.restoreRowCount(server)))
	}
	err = s.last.capture(server)
	return err == nil, UnlessRefused(err)
}

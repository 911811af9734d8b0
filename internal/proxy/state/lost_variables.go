package state

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// lostVariables is the set of user variables whose values were lost with a server. They are NULL on the current
// server, so any other value there is newer, and valid.
type lostVariables struct {
	all    bool
	except map[string]bool // the names for which the opposite holds
}

func (l *lostVariables) any() bool            { return l.all || len(l.except) > 0 }
func (l *lostVariables) has(name string) bool { return l.all != l.except[name] }

// maxFoundVariables limits the exceptions from the loss of all variables. Beyond it, each read asks the server.
const maxFoundVariables = 4096

func (l *lostVariables) set(lost bool, names ...string) {
	for _, name := range names {
		switch {
		case lost == l.all:
			delete(l.except, name)
		case l.except == nil:
			l.except = map[string]bool{name: true}
		case lost || len(l.except) < maxFoundVariables:
			l.except[name] = true
		}
	}
}

// implicitVariable matches the user variables that act without being mentioned: the settings of the proxy, of the
// sys schema, and of a binary log dump. A session cannot continue without them.
var implicitVariable = regexp.MustCompile(`^(phxsql_|sys\.|rpl_semi_sync_|(source|master)_(binlog_checksum|heartbeat_period)$|(replica|slave)_uuid$)`)

// loseVariables gives up the user variables whose values are not known, given the effects of the session's programs.
func (s *Session) loseVariables(programs Programs, effects statement.Effects) error {
	if effects&statement.SetsUserVariables != 0 {
		names, complete := programs.AssignedVariables()
		s.lost.set(true, names...)
		if !complete {
			effects |= statement.SetsAnyVariable
		}
	}
	if s.unknown&statement.SetsUserVariables != 0 || effects&statement.SetsAnyVariable != 0 {
		s.lost = lostVariables{all: true}
	}
	if effects&statement.SetsReadPolicy != 0 {
		return unknownVariable(statement.ReadPolicyVariable)
	}
	for _, name := range s.user.names() {
		switch v := s.user.values[name]; {
		case v.sql != "" && !s.lost.has(name):
		case v.null && !s.lost.has(name): // only its type is not known
			v.sql = "NULL"
			s.user.put(name, v)
		case implicitVariable.MatchString(name):
			return unknownVariable(name)
		default:
			s.lost.set(true, name)
			s.user.remove(name)
		}
	}
	return nil
}

// checkVariables returns an Obstacle if the command may read a lost user variable.
func (c *Command) checkVariables(server server, programs Programs, indirect statement.Effects) error {
	s := c.session
	if !s.lost.any() {
		return nil
	}
	mentions := c.Text == "" || strings.Contains(c.Text, "@") || c.Analysis.Has(statement.Execute) ||
		c.Analysis.Effects&statement.ReadsPrepared != 0 || slices.Contains(c.Analysis.Names, statement.UserVariablesTable)
	switch {
	case indirect&statement.RunsDynamicSQL != 0, c.Analysis == statement.Unknown, mentions && c.Analysis.Effects&statement.RunsDynamicSQL != 0:
		return errLostVariable
	case !mentions && indirect&statement.ReadsUserVariables == 0:
		return nil
	}
	inputs, assigned := c.inputs(programs)
	if slices.ContainsFunc(inputs, func(in *statement.Inputs) bool { return in.AnyVariable }) {
		return errLostVariable
	}
	c.assigned = assigned
	return s.findVariables(server, slices.DeleteFunc(variablesOf(inputs), func(name string) bool { return !s.lost.has(name) }))
}

var errLostVariable = lostValue("a user variable")

// variablesOf returns the sorted user variables among the inputs.
func variablesOf(inputs []*statement.Inputs) []string {
	names := map[string]bool{}
	for _, in := range inputs {
		for _, name := range in.Variables {
			names[name] = true
		}
		for _, a := range in.Arguments {
			if !isOutput(a, inputs) {
				names[a.Variable] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(names))
}

// isOutput reports whether an argument belongs to an OUT parameter, in all procedures of its name.
func isOutput(a statement.Argument, programs []*statement.Inputs) (out bool) {
	for _, p := range programs {
		if p.Procedure != a.Procedure {
			continue
		}
		if out = a.Position < len(p.Out) && p.Out[a.Position]; !out {
			return false
		}
	}
	return out
}

// findVariables returns an Obstacle unless the server has new values for the given lost variables.
func (s *Session) findVariables(server server, names []string) error {
	if len(names) == 0 {
		return nil
	}
	var tests []string
	for _, name := range names {
		tests = append(tests, "ISNULL(@"+sqltext.Name(name)+")")
	}
	if err := s.flush(server); err != nil {
		return err
	}
	null, err := s.last.captureWith(server, tests...)
	if err == nil {
		err = s.last.reinstate(server)
	}
	if err != nil {
		return err
	}
	for i, name := range names {
		if null[i] != "0" {
			return lostValue("@" + name)
		}
		s.lost.set(false, name)
	}
	return nil
}

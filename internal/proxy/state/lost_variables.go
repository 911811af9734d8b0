package state

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// lostVariables is the set of user variables whose values were lost with a server. They are NULL on the current
// server, so any other value there is newer, and valid.
type lostVariables struct {
	all      bool
	except   map[string]bool // the names for which the opposite holds
	byClient map[string]bool // the lost variables that the client knows, and so can set again
}

func (l *lostVariables) any() bool            { return l.all || len(l.except) > 0 }
func (l *lostVariables) has(name string) bool { return l.all != l.except[name] }

// maxFoundVariables limits the exceptions from the loss of all variables. Beyond it, each read asks the server.
const maxFoundVariables = 2 * maxVariables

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

// add records the loss of a variable that the session is known to have had.
func (l *lostVariables) add(name string, v value) {
	l.set(true, name)
	if l.byClient == nil {
		l.byClient = map[string]bool{}
	}
	if v.byClient && len(l.byClient) < maxFoundVariables {
		l.byClient[name] = true
	}
}

// implicitVariable matches the user variables that act without being mentioned: the settings of the proxy, of the
// sys schema, and of a binary log dump. A session cannot continue without them.
var implicitVariable = regexp.MustCompile(`^(phxsql_|sys\.|rpl_semi_sync_|(source|master)_(binlog_checksum|heartbeat_period)$|(replica|slave)_uuid$)`)

// loseVariables gives up the user variables whose values are not known, given the effects of the session's programs.
func (s *Session) loseVariables(programs Programs, effects statement.Effects) error {
	s.recoverArguments(programs)
	s.loseUnrecordedVariables()
	if effects&statement.SetsUserVariables != 0 {
		uses, complete := s.usage.assignedVariables(programs)
		for name, use := range uses {
			if !s.user.withstands(name, use) {
				s.lost.set(true, name)
			}
		}
		if !complete {
			effects |= statement.SetsAnyVariable
		}
	}
	if s.unknown&statement.SetsUserVariables != 0 || effects&statement.SetsAnyVariable != 0 {
		s.lost = lostVariables{all: true, byClient: s.lost.byClient}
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
			s.lost.add(name, v)
			s.user.remove(name)
		}
	}
	return nil
}

// loseUnrecordedVariables gives up the variables beyond maxVariables, whose names are not known.
func (s *Session) loseUnrecordedVariables() {
	if !s.user.overflow {
		return
	}
	lost := lostVariables{all: true, byClient: s.lost.byClient}
	for name := range s.user.values {
		lost.set(s.lost.has(name), name)
	}
	s.lost, s.user.overflow = lost, false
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
	case hasDynamicProgram(indirect):
		return irreparableError{errLostVariable}
	case indirect&statement.RunsDynamicSQL != 0, c.Analysis == statement.Unknown, mentions && c.Analysis.Effects&statement.RunsDynamicSQL != 0:
		return errLostVariable
	case !mentions && indirect&statement.ReadsUserVariables == 0:
		return nil
	}
	inputs, assigned := c.inputs(programs)
	switch i := slices.IndexFunc(inputs, func(in *statement.Inputs) bool { return in.AnyVariable }); {
	case i < 0:
	case inputs[i].Stored:
		return irreparableError{errLostVariable}
	default:
		return errLostVariable
	}
	c.assigned = assigned
	missing, err := s.findVariables(server, slices.DeleteFunc(variablesOf(inputs), func(name string) bool { return !s.lost.has(name) }))
	if len(missing) == 0 {
		return err
	}
	own := variablesOf(slices.DeleteFunc(inputs, func(in *statement.Inputs) bool { return in.Stored }))
	for _, name := range missing {
		if !s.lost.byClient[name] && !slices.Contains(own, name) {
			return irreparableError{lostValue("@" + name)}
		}
	}
	return lostValue("@" + missing[0])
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

// findVariables returns those of the given lost variables for which the server has no new value.
func (s *Session) findVariables(server server, names []string) (missing []string, err error) {
	if len(names) == 0 {
		return nil, nil
	}
	var tests []string
	for _, name := range names {
		tests = append(tests, "ISNULL(@"+sqltext.Name(name)+")")
	}
	if err := s.flush(server); err != nil {
		return nil, err
	}
	null, err := s.last.captureWith(server, tests...)
	if err == nil {
		err = s.last.reinstate(server)
	}
	if err != nil {
		return nil, err
	}
	for i, name := range names {
		if null[i] != "0" {
			missing = append(missing, name)
		} else {
			s.lost.set(false, name)
		}
	}
	return missing, nil
}

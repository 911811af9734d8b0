package programs

import (
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// maxVariables limits the names that the catalog remembers.
const maxVariables = 1000

// variables records how all programs use user variables, including the dropped programs.
type variables struct {
	overwritten map[string]bool // has a key for each assigned variable
	read        statement.NameSet
	loaded      time.Time // when the last load ended; only a load removes definitions
}

func (v *variables) add(p statement.Program) {
	for _, name := range p.Assigned {
		if len(v.overwritten) <= maxVariables {
			v.overwritten[name] = v.overwritten[name] || slices.Contains(p.Overwritten, name)
		}
	}
	if p.Inputs == nil {
		return
	}
	for _, name := range p.Inputs.Variables {
		v.read.Add(statement.NameOf(name))
	}
	for _, a := range p.Inputs.Arguments {
		v.read.Add(statement.NameOf(a.Variable))
	}
}

// AssignedVariables returns the user variables that a session's programs may have assigned by name. The arguments
// are as for EffectsSince, which must precede it for a certain result. The second result is false if there are too many.
func (c *Catalog) AssignedVariables(used *statement.NameSet, since time.Time) (uses map[string]statement.VariableUse, complete bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	v := &c.variables
	uses = map[string]statement.VariableUse{}
	add := func(name string, overwritten bool) {
		uses[name] = statement.VariableUse{Overwritten: overwritten || uses[name].Overwritten, Read: v.read.Has(statement.NameOf(name))}
	}
	if !v.loaded.Before(since) { // the session may have run a program that is gone
		for name, overwritten := range v.overwritten {
			add(name, overwritten)
		}
		return uses, len(uses) <= maxVariables
	}
	for _, d := range c.usedPrograms(used) {
		for _, name := range d.Assigned {
			add(name, slices.Contains(d.Overwritten, name))
		}
	}
	return uses, true
}

// usedPrograms returns the programs that a session with the given identifiers may have run. The caller holds mu.
func (c *Catalog) usedPrograms(used *statement.NameSet) []*definition {
	c.current()
	var named []*definition
	for name, definitions := range c.byName {
		for _, d := range definitions {
			if (object{d.schema, name}).in(used) {
				named = append(named, d)
			}
		}
	}
	return reachable(named, c.byName)
}

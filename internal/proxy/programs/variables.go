package programs

import (
	"maps"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// assignments has a key for each user variable that programs may assign. The value is true if they may overwrite it;
// see statement.Program.Overwritten.
type assignments map[string]bool

func (a assignments) add(other assignments) {
	for name, overwritten := range other {
		a[name] = a[name] || overwritten
	}
}

func (a assignments) subtract(other assignments) {
	maps.DeleteFunc(a, func(name string, overwritten bool) bool {
		still, assigned := other[name]
		return assigned && (still || !overwritten)
	})
}

// assignedBy returns the assignments of a program, and of those that it uses.
func (v version) assignedBy(name, schema statement.Name) assignments {
	inOtherSchema := func(d *definition) bool { return d.schema != schema }
	return v.assignedByAll(slices.DeleteFunc(slices.Clone(v.byName[name]), inOtherSchema))
}

func (v version) assignedByAll(programs []*definition) assignments {
	a := assignments{}
	for _, d := range reachable(programs, v.byName) {
		for _, name := range d.Assigned {
			a[name] = a[name] || slices.Contains(d.Overwritten, name)
		}
	}
	return a
}

// named returns the programs that a session with the given identifiers may have run directly.
func (v version) named(used *statement.NameSet) (named []*definition) {
	for _, definitions := range statement.Matching(v.byName, used) {
		for _, d := range definitions {
			if mayUseSchema(used, d.schema) {
				named = append(named, d)
			}
		}
	}
	return named
}

// readVariables returns the user variables among the inputs of the programs.
func readVariables(all []definition) (read statement.NameSet) {
	var names []statement.Name
	for _, d := range all {
		if d.Inputs == nil {
			continue
		}
		for _, name := range d.Inputs.Variables {
			names = append(names, statement.NameOf(name))
		}
		for _, a := range d.Inputs.Arguments {
			names = append(names, statement.NameOf(a.Variable))
		}
	}
	read.Add(names...)
	return read
}

// AssignedVariables returns the user variables that a session's programs may have assigned by name. The arguments
// are as for EffectsSince, which must precede it for a certain result. The second result is false if some may
// belong to evicted programs.
func (c *Catalog) AssignedVariables(used *statement.NameSet, since time.Time) (uses map[string]statement.VariableUse, complete bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	v := c.version()
	assigned := v.assignedByAll(v.named(used))
	for r := range c.retired.since(used, since) {
		assigned.add(r.assigned)
	}
	uses = make(map[string]statement.VariableUse, len(assigned))
	for name, overwritten := range assigned {
		uses[name] = statement.VariableUse{Overwritten: overwritten, Read: c.read.Has(statement.NameOf(name))}
	}
	evicted := c.retired.evicted
	return uses, evicted.at.Before(since) || evicted.effects&statement.SetsAnyVariable == 0
}

package programs

import (
	"maps"
	"slices"

	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// maxAssigned limits the names that AssignedVariables remembers.
const maxAssigned = 1000

// noteAssigned records the user variables that programs assign. The caller holds mu.
func (c *Catalog) noteAssigned(p statement.Program) {
	for _, name := range p.Assigned {
		if len(c.assigned) <= maxAssigned {
			c.assigned[name] = true
		}
	}
}

// AssignedVariables returns the user variables that any program assigns by name, including the dropped programs.
// The second result is false if there are too many.
func (c *Catalog) AssignedVariables() (names []string, complete bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Keys(c.assigned)), len(c.assigned) <= maxAssigned
}

// Inputs returns the inputs of the programs that a statement may run, directly or through others. The names must
// include the default schema. The results must not be changed.
func (c *Catalog) Inputs(names []statement.Name) (inputs []*statement.Inputs) {
	c.mu.Lock()
	c.current()
	byName := c.byName
	c.mu.Unlock()
	caller := &definition{Program: statement.Program{Uses: slices.Sorted(slices.Values(names))}, schema: statement.NameOf("")}
	seen := map[*definition]bool{}
	for queue := []*definition{caller}; len(queue) > 0; queue = queue[1:] {
		d := queue[0]
		if d.Inputs != nil {
			inputs = append(inputs, d.Inputs)
		}
		for _, name := range d.Uses {
			for _, used := range byName[name] {
				if !seen[used] && d.sees(used.schema) {
					seen[used] = true
					queue = append(queue, used)
				}
			}
		}
	}
	return inputs
}

func indexByName(all []definition) map[statement.Name][]*definition {
	index := map[statement.Name][]*definition{}
	for i, d := range all {
		index[d.Name] = append(index[d.Name], &all[i])
	}
	return index
}

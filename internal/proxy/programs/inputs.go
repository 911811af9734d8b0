package programs

import (
	"slices"

	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// Inputs returns the inputs of the programs that a statement may run, directly or through others. The names must
// include the default schema. The results must not be changed.
func (c *Catalog) Inputs(names []statement.Name) (inputs []*statement.Inputs) {
	c.mu.Lock()
	c.current()
	byName := c.byName
	c.mu.Unlock()
	caller := &definition{Program: statement.Program{Uses: slices.Sorted(slices.Values(names))}, schema: statement.NameOf("")}
	for _, d := range reachable([]*definition{caller}, byName) {
		if d.Inputs != nil {
			inputs = append(inputs, d.Inputs)
		}
	}
	return inputs
}

// reachable appends to the programs those that they use, directly or through others.
func reachable(all []*definition, byName map[statement.Name][]*definition) []*definition {
	seen := map[*definition]bool{}
	for i := 0; i < len(all); i++ {
		d := all[i]
		for _, name := range d.Uses {
			for _, used := range byName[name] {
				if !seen[used] && d.sees(used.schema) {
					seen[used] = true
					all = append(all, used)
				}
			}
		}
	}
	return all
}

func indexByName(all []definition) map[statement.Name][]*definition {
	index := map[statement.Name][]*definition{}
	for i, d := range all {
		index[d.Name] = append(index[d.Name], &all[i])
	}
	return index
}

package programs

import (
	"slices"

	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// anySchema stands for a schema that is not known.
const anySchema statement.Name = 0

type definition struct {
	statement.Program
	schema statement.Name
}

// mayUseSchema reports whether a session may have referred to the objects of a schema, given the identifiers
// that the session has used.
func mayUseSchema(used *statement.NameSet, schema statement.Name) bool {
	return schema == anySchema || used.Has(schema)
}

// version is the immutable state of a catalog at one time.
type version struct {
	effects effectsByName
	byName  map[statement.Name][]*definition
}

// effectsByName maps a program's name and schema to its effects. It omits programs without effects,
// and is immutable.
type effectsByName map[statement.Name]map[statement.Name]statement.Effects

// sysSchema represents the routines of the sys schema. Those routines keep their settings in user
// variables, two of them can write, and one executes its argument.
var sysSchema = []definition{
	{Program: statement.Program{Name: statement.NameOf("sys"), Effects: statement.SetsUserVariables | statement.SetsAnyVariable | statement.SelectsSchema}},
	{Program: statement.Program{Name: statement.CallName(true, "create_synonym_db"), Effects: statement.MayWrite}},
	{Program: statement.Program{Name: statement.CallName(true, "execute_prepared_stmt"), Effects: statement.MayWrite}},
	{Program: statement.Program{Name: statement.NameOf("execute_prepared_stmt"), Effects: statement.All}},
}

// closure returns the effects of each program, including the effects of all programs that it uses
// directly or indirectly. It modifies the slice that is passed in.
func closure(all []definition) effectsByName {
	all = append(all, sysSchema...)
	result := effectsByName{}
	for changed := true; changed; {
		changed = false
		for i := range all {
			d := &all[i]
			for _, name := range d.Uses {
				for schema, effects := range result[name] {
					if d.sees(schema) {
						d.inherit(effects, schema)
					}
				}
			}
			if d.Effects&^result[d.Name][d.schema] == 0 {
				continue
			}
			changed = true
			if result[d.Name] == nil {
				result[d.Name] = map[statement.Name]statement.Effects{}
			}
			result[d.Name][d.schema] |= d.Effects
		}
	}
	return result
}

// inherit adds the effects of a program of the given schema that d uses.
func (d *definition) inherit(effects statement.Effects, schema statement.Name) {
	d.Effects |= effects &^ statement.HandlesErrors
	if d.Effects&statement.HandlesErrors != 0 && effects&statement.CreatesTemporaryTables != 0 {
		d.Effects |= statement.KeepsTemporaryTables
	}
	if effects&statement.SelectsSchema != 0 && schema != d.schema {
		d.Effects |= statement.CrossesSchemas
	}
}

// sees reports whether the program can refer to objects of a schema: the schema is the program's
// own, or its name appears in the program.
func (d *definition) sees(schema statement.Name) bool {
	if d.schema == anySchema || schema == anySchema || schema == d.schema {
		return true
	}
	_, named := slices.BinarySearch(d.Uses, schema)
	return named
}

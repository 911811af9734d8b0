package statement

import (
	"cmp"
	"slices"
)

// Object identifies a table, a view or a routine by the hashes of its schema and its name. Like a
// Name, it ignores case, so it holds for each value of lower_case_table_names.
type Object struct{ Schema, Name Name }

// AnySchema is the schema of an object whose name is not qualified, as long as the default schema
// of its text is not known. Such an object stands for those of its name in all schemas.
const AnySchema Name = 0

// ObjectOf returns the object with a name. The schema is empty if it is not known.
func ObjectOf(schema, name string) Object {
	if schema == "" {
		return Object{AnySchema, NameOf(name)}
	}
	return Object{NameOf(schema), NameOf(name)}
}

// appendInSchema appends objects, and gives the unqualified ones a default schema.
func appendInSchema(list, objects []Object, defaultSchema string) []Object {
	schema := ObjectOf(defaultSchema, "").Schema
	for _, o := range objects {
		if o.Schema = cmp.Or(o.Schema, schema); o.Schema == nonASCII { // lower_case_table_names can turn it into ASCII
			o.Schema = AnySchema
		}
		list = append(list, o)
	}
	return list
}

func sortedObjects(objects []Object) []Object {
	slices.SortFunc(objects, func(a, b Object) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Schema, b.Schema)) })
	return slices.Clip(slices.Compact(objects))
}

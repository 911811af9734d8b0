package statement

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

// AnyTable stands for all tables. It takes the place of those that a text may name, if the text
// cannot be read.
var AnyTable = Object{}

// Includes reports whether the object can stand for another one, whose schema is known.
func (o Object) Includes(other Object) bool {
	return o == AnyTable || (o.Name == other.Name && (o.Schema == AnySchema || o.Schema == other.Schema))
}

package schema

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Rule is the referential action of a foreign key. It is empty if the account may not see it.
type Rule string

// The rules.
const (
	NoAction   Rule = "NO ACTION"
	Restrict   Rule = "RESTRICT"
	SetDefault Rule = "SET DEFAULT" // MySQL treats it as RESTRICT
	Cascade    Rule = "CASCADE"
	SetNull    Rule = "SET NULL"
)

// Acts reports whether the rule may change rows of the child table. An unknown rule may.
func (r Rule) Acts() bool { return r != NoAction && r != Restrict && r != SetDefault }

// ForeignKey is a reference from the rows of a child table to those of its parent. The parent need
// not exist.
type ForeignKey struct {
	Name                        string
	Child, Parent               Name
	ChildColumns, ParentColumns []string
	// ParentIndex is the referenced index, or "" if that is not known.
	ParentIndex        string
	OnDelete, OnUpdate Rule
}

// Acts reports whether a change of the parent may change rows of the child.
func (k ForeignKey) Acts() bool { return k.OnDelete.Acts() || k.OnUpdate.Acts() }

// ForeignKeys returns the foreign keys of the given tables, or of all tables if none is given. They
// are sorted by child and name.
//
// It joins two queries in Go. In MySQL 5.7, an SQL join could use no index, and would ignore the
// case of names. That release also hides the rules from an account that may only read a table.
func (l Loader) ForeignKeys(children ...Name) (keys []ForeignKey, err error) {
	rows, err := l("FROM information_schema.key_column_usage WHERE referenced_table_name IS NOT NULL"+named("table_schema", "table_name", children...)+
		" ORDER BY table_schema, table_name, constraint_name, ordinal_position",
		"constraint_name", "table_schema", "table_name", "referenced_table_schema", "referenced_table_name", "column_name", "referenced_column_name")
	if err != nil {
		return nil, fmt.Errorf("list foreign keys: %w", err)
	}
	if len(rows) == 0 {
		return nil, nil
	}
	type id struct {
		child Name
		name  string
	}
	position := map[id]int{}
	for _, r := range rows {
		k := ForeignKey{Name: r[0], Child: Name{r[1], r[2]}, Parent: Name{r[3], r[4]}}
		i, known := position[id{k.Child, k.Name}]
		if !known {
			i = len(keys)
			position[id{k.Child, k.Name}], keys = i, append(keys, k)
		}
		keys[i].ChildColumns = append(keys[i].ChildColumns, r[5])
		keys[i].ParentColumns = append(keys[i].ParentColumns, r[6])
	}
	var parents []Name
	for i := 0; i < len(keys) && children != nil; i++ {
		parents = append(parents, keys[i].Parent)
	}
	references, err := l.references(named("constraint_schema", "table_name", children...) + toParents(parents))
	if err != nil {
		return nil, err
	}
	for _, k := range references {
		if i, known := position[id{k.Child, k.Name}]; known {
			keys[i].ParentIndex = k.ParentIndex
			keys[i].OnDelete, keys[i].OnUpdate = k.OnDelete, k.OnUpdate
		}
	}
	return keys, nil
}

// References returns the foreign keys to the given tables, or to all tables if none is given. It
// omits their columns, which makes it several times faster than ForeignKeys. For several tables, it
// can also return keys to another table that has the schema of one and the name of another.
func (l Loader) References(parents ...Name) ([]ForeignKey, error) {
	return l.references(toParents(parents))
}

// ActingReferences is like References, for all foreign keys that can change rows.
func (l Loader) ActingReferences() ([]ForeignKey, error) {
	return l.references(" AND (delete_rule IN ('CASCADE', 'SET NULL') OR update_rule IN ('CASCADE', 'SET NULL'))")
}

// toParents returns a condition that lets the server use its dictionary's index of parents, whose
// first column is the catalog. There is no such index of children.
func toParents(parents []Name) string {
	if len(parents) == 0 {
		return ""
	}
	return " AND unique_constraint_catalog = 'def'" + named("unique_constraint_schema", "referenced_table_name", parents...)
}

func (l Loader) references(condition string) (keys []ForeignKey, err error) {
	rows, err := l("FROM information_schema.referential_constraints WHERE TRUE"+condition, "constraint_name", "constraint_schema", "table_name",
		"unique_constraint_schema", "referenced_table_name", "unique_constraint_name", "delete_rule", "update_rule")
	if err != nil {
		return nil, fmt.Errorf("list foreign keys: %w", err)
	}
	for _, r := range rows {
		keys = append(keys, ForeignKey{
			Name: r[0], Child: Name{r[1], r[2]}, Parent: Name{r[3], r[4]}, ParentIndex: r[5], OnDelete: Rule(r[6]), OnUpdate: Rule(r[7]),
		})
	}
	slices.SortFunc(keys, func(a, b ForeignKey) int { return cmp.Or(a.Child.Compare(b.Child), cmp.Compare(a.Name, b.Name)) })
	return keys, nil
}

// ParseReference returns a foreign key of a child's columns, given the tokens after REFERENCES. The
// key has no name. It has no ParentColumns if the text implies the parent's primary key.
func ParseReference(child Name, columns []string, s sqltext.Tokens) ForeignKey {
	qualifier, parent, next := s.QualifiedName(0)
	rule := func(event string) Rule {
		at := s.Find(next, event)
		if at < 0 {
			return NoAction
		}
		words := s.At(at + 1).Text
		if s.Is(at+1, "set", "no") {
			words += " " + s.At(at+2).Text
		}
		return Rule(strings.ToUpper(words))
	}
	return ForeignKey{
		Child: child, ChildColumns: columns, Parent: Name{cmp.Or(qualifier, child.Schema), parent}, ParentColumns: ColumnList(s, next),
		OnDelete: rule("delete"), OnUpdate: rule("update"),
	}
}

// ColumnList returns the names in the parentheses that begin at token i, or nil if none begin
// there.
func ColumnList(s sqltext.Tokens, i int) (columns []string) {
	for _, part := range listAt(s, i) {
		columns = append(columns, part.At(0).Value())
	}
	return columns
}

func listAt(s sqltext.Tokens, i int) []sqltext.Tokens {
	if !s.Is(i, "(") {
		return nil
	}
	return s[i+1 : max(i+1, s.SkipParentheses(i)-1)].Split(",")
}

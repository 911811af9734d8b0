package rowsearch

import (
	"regexp"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/ddl"
)

// Pattern selects tables by their qualified name. In shop.order_*, the character * stands for any
// text, and ? for any one character. A name with backticks, such as `shop`.`orders`, has no
// wildcards.
type Pattern struct {
	// names holds the text, and the unquoted form of a quoted name. The text is kept because a
	// table's real name can contain backticks.
	names []string
	// exact is nil if there are no wildcards.
	exact *regexp.Regexp
	// splits has one element for each dot, because schema and table names can contain dots.
	splits []split
}

// split is one way to divide a pattern into a schema and a table. Its functions ignore case, as
// the names in a statement may differ in case from the table's.
type split struct{ schema, table func(written string) bool }

// ParsePattern parses a table name or a pattern.
func ParsePattern(text string) Pattern {
	p := Pattern{names: []string{text}}
	if strings.Contains(text, "`") {
		if n, ok := ddl.ParseName(text); ok {
			p.names = append(p.names, n.Schema+"."+n.Name)
		}
	} else if strings.ContainsAny(text, "*?") {
		p.exact = compileWildcards("s", text)
	}
	for _, name := range p.names {
		for i, r := range name {
			if r == '.' {
				p.splits = append(p.splits, split{p.matcher(name[:i]), p.matcher(name[i+1:])})
			}
		}
	}
	return p
}

func compileWildcards(flags, text string) *regexp.Regexp {
	quoted := regexp.QuoteMeta(strings.ToValidUTF8(text, "?"))
	return regexp.MustCompile("(?" + flags + ")^" + strings.NewReplacer(`\\`, `\\`, `\*`, ".*", `\?`, ".").Replace(quoted) + "$")
}

func (p Pattern) matcher(part string) func(string) bool {
	if p.exact != nil {
		return compileWildcards("is", part).MatchString
	}
	return func(written string) bool { return ddl.MayName(written, part) }
}

// Matches reports whether the pattern selects a table, whose name has the form schema.table.
func (p Pattern) Matches(name string) bool {
	if p.exact != nil {
		return p.exact.MatchString(name)
	}
	return slices.Contains(p.names, name)
}

// MatchesFold is like Matches, but ignores case.
func (p Pattern) MatchesFold(schema, table string) bool {
	return p.mayBe(ddl.Name{Schema: schema, Name: table})
}

// mayBe reports whether a name in a statement can refer to a selected table, or to its database.
func (p Pattern) mayBe(n ddl.Name) bool {
	return slices.ContainsFunc(p.splits, func(s split) bool { return s.schema(n.Schema) && (n.Name == "" || s.table(n.Name)) })
}

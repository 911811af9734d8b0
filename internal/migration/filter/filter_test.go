package filter

import (
	"regexp"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestFilterSelectsTablesAndSchemas(t *testing.T) {
	f := Filter{Include: []string{"shop", "crm.user*", "`a.b`.`*`", "log*"}, Exclude: []string{"shop.tmp_*", "logs.*"}}
	for _, c := range []struct {
		schema, name  string
		table, partly bool
	}{
		{"shop", "orders", true, true}, {"shop", "tmp_1", false, true},
		{"crm", "users", true, true}, {"crm", "deals", false, true},
		{"a.b", "*", true, true}, {"a.b", "c", false, true},
		{"login", "t", true, true}, {"logs", "t", false, false}, {"Shop", "orders", false, false},
	} {
		if f.Table(c.schema, c.name) != c.table || f.Schema(c.schema) != c.partly {
			t.Errorf("want %+v", c)
		}
	}
	if f = (Filter{Exclude: []string{"Shop.Tmp"}, IgnoreCase: true}); f.Table("SHOP", "tmp") || !f.Table("shop", "t") {
		t.Error("letter case is not ignored")
	}
}

func TestNarrowedFilterExcludesOnlyExistingObjects(t *testing.T) {
	f := Filter{Include: []string{"shop", "crm.user*", "blog"}, Exclude: []string{"shop.tmp_*"}}
	if f.WholeSchema("shop") || f.WholeSchema("crm") || f.WholeSchema("new") || !f.WholeSchema("blog") {
		t.Error("wrong databases are selected in full")
	}
	f = f.Narrow([][]string{{"shop", ""}, {"shop", "tmp_`*"}, {"crm", ""}, {"crm", "users"}, {"a.b", ""}, {"a.b", "t"}})
	if f.Validate() != nil || f.Table("shop", "tmp_`*") || f.WholeSchema("shop") || f.Schema("a.b") ||
		!f.Table("shop", "tmp_`1") || !f.WholeSchema("crm") || !f.WholeSchema("new") {
		t.Errorf("narrowed to %v", f)
	}
}

func TestMalformedPatternsAreRejected(t *testing.T) {
	for _, text := range []string{"", ".", "a.", ".b", "a.b.c", "`a", "``", "a,b", "a b"} {
		if (Filter{Exclude: []string{text}}).Validate() == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}

func TestPatternsAgreeWithEquivalentRegularExpressions(t *testing.T) {
	names := rapid.StringOfN(rapid.RuneFrom([]rune("aab.*`é")), 1, 3, -1)
	rapid.Check(t, func(t *rapid.T) {
		var quoted, expression []string
		for _, part := range rapid.SliceOfN(names, 1, 3).Draw(t, "parts") {
			quoted = append(quoted, "`"+strings.ReplaceAll(part, "`", "``")+"`")
			expression = append(expression, regexp.QuoteMeta(part))
		}
		f := Filter{Include: []string{"db." + strings.Join(quoted, "*")}}
		name := strings.Join(rapid.SliceOfN(names, 1, 3).Draw(t, "name"), "")
		want := regexp.MustCompile("^" + strings.Join(expression, ".*") + "$").MatchString(name)
		if err := f.Validate(); err != nil || f.Table("db", name) != want {
			t.Fatalf("%v on %q: want %v (%v)", f, name, want, err)
		}
	})
}

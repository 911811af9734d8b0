package tabledef

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// shop has the output of SHOW CREATE TABLE for a chain of three tables, and for one other table.
type shop struct{}

func in(name string) table.Name { return table.Name{Schema: "shop", Name: name} }

func (shop) ShowCreate(name table.Name) (string, error) {
	return "CREATE TABLE `" + name.Name + "` (\n  `id` int NOT NULL COMMENT 'generated, FULLTEXT (x)',\n" +
		"  `Up` int,\n  `s` text,\n  PRIMARY KEY (`id`)" + map[string]string{
		"orders": ",\n  UNIQUE KEY `u` (`Up` DESC,`s`(9)),\n" +
			"  CONSTRAINT `a` FOREIGN KEY (`Up`) REFERENCES `customers` (`ID`) ON DELETE RESTRICT ON UPDATE CASCADE",
		"items": ",\n  FULLTEXT KEY `s` (`s`),\n  CONSTRAINT `b` FOREIGN KEY (`Up`) REFERENCES `shop`.`orders` (`id`) ON DELETE SET NULL",
		"other": ",\n  CONSTRAINT `c` CHECK ((`Up` > 0))",
	}[name.Name] + "\n) ENGINE=InnoDB", nil
}

func (shop) Children(parent table.Name) ([]table.Name, error) {
	return map[string][]table.Name{"customers": {in("orders")}, "orders": {in("items")}}[parent.Name], nil
}

func readShop(t *testing.T) *Cache {
	var c Cache
	for _, name := range []string{"customers", "orders", "items", "other"} {
		_, err := c.ReadDefinition(shop{}, in(name))
		if err == nil {
			_, err = c.ReadDependents(shop{}, in(name))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return &c
}

func TestCascadesAreFollowedThroughChains(t *testing.T) {
	c := readShop(t)
	got := *c.Dependents(in("customers"))
	if want := (Dependents{Columns: []string{"id"}, OnUpdate: true, Reached: []table.Name{in("orders"), in("items")}}); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if d := c.Definition(in("orders")); d.Kind != Plain || !reflect.DeepEqual(d.UniqueKeys, [][]string{{"up"}}) || c.Definition(in("other")).Kind != Plain {
		t.Errorf("orders: %+v", d)
	}
}

func TestStatementInvalidatesOnlyWhatItMayChange(t *testing.T) {
	all := []string{"customers", "items", "orders", "other"}
	for text, want := range map[string]struct{ definitions, dependents []string }{
		"GRANT SELECT ON shop.* TO u":                                   {},
		"CREATE VIEW v AS SELECT 1":                                     {},
		"TRUNCATE TABLE other":                                          {},
		"ALTER TABLE elsewhere.other FORCE":                             {},
		"CREATE FULLTEXT INDEX s ON OTHER (s)":                          {[]string{"other"}, []string{"other"}},
		"ALTER TABLE İTEMS DROP INDEX s":                                {[]string{"items"}, []string{"customers", "items", "orders"}},
		"RENAME TABLE other TO old, new TO other":                       {[]string{"other"}, []string{"other"}},
		"ALTER TABLE items DROP INDEX s":                                {[]string{"items"}, []string{"customers", "items", "orders"}},
		"ALTER TABLE customers RENAME COLUMN id TO number":              {[]string{"customers", "orders"}, []string{"customers"}},
		"CREATE TABLE t (o INT, FOREIGN KEY (o) References other (id))": {nil, all},
		"DROP DATABASE shop":                                            {all, all},
		"SOMETHING NEW":                                                 {all, all},
	} {
		c := readShop(t)
		c.Invalidate(queryevent.AppendIn(nil, queryevent.Session{Schema: "shop"}, text, 1, time.Unix(1, 0)))
		definitions := slices.DeleteFunc(slices.Clone(all), func(name string) bool { return c.Definition(in(name)) != nil })
		dependents := slices.DeleteFunc(slices.Clone(all), func(name string) bool { return c.Dependents(in(name)) != nil })
		if !slices.Equal(definitions, want.definitions) || !slices.Equal(dependents, want.dependents) {
			t.Errorf("%s: forgot the definitions of %v and the dependents of %v", text, definitions, dependents)
		}
	}
}

package ddl

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

const shownTable = "CREATE TABLE `t` (\n" +
	"  `id` int NOT NULL AUTO_INCREMENT,\n" +
	"  `key` timestamp NULL DEFAULT '2001-01-01 00:00:00' COMMENT 'stored',\n" +
	"  `s` text GENERATED ALWAYS AS (`id`) STORED,\n" +
	"  `g` point NOT NULL /*!80003 SRID 0 */,\n" +
	"  PRIMARY KEY (`id`),\n" +
	"  FULLTEXT KEY `f` (`s`) /*!50100 WITH PARSER `ngram` */ ,\n" +
	"  KEY `k` (`s`(5) DESC,((`id` + 1)),(cast(`j` as signed array))) /*!80000 INVISIBLE */,\n" +
	"  CONSTRAINT `c` FOREIGN KEY (`id`) REFERENCES `live`.`u` (`id`)\n" +
	") /*!50100 TABLESPACE `space` */ ENGINE=InnoDB AUTO_INCREMENT=7 COMMENT='AUTO_INCREMENT=8'"

func TestShownTableIsDescribed(t *testing.T) {
	s := ParseShownTable(shownTable)
	columns := []Column{
		{Name: "id", Type: "int", AutoIncrement: true}, {Name: "key", Type: "timestamp", DefaultString: "'2001-01-01 00:00:00'"},
		{Name: "s", Type: "text", Generated: true, Stored: true}, {Name: "g", Type: "point", HasSRID: true},
	}
	if !slices.Equal(s.Columns, columns) || s.NextID != "7" || s.Tablespace != "space" || len(s.Keys) != 4 {
		t.Fatalf("%+v", s)
	}
	if f, parent := s.Keys[1], s.Keys[3].Parent; f.Name != "f" || f.Parser != "ngram" || parent.Schema != "live" || parent.Name != "u" {
		t.Errorf("%+v", s.Keys)
	}
	parts := s.Keys[2].Parts
	if parts[0].Prefix != 5 || parts[1].Expression(s.Text) != "((`id` + 1))" || parts[2].Expression(s.Text) != "`j`" || !parts[2].MultiValued {
		t.Errorf("%+v", parts)
	}
}

func TestEditsKeepTheRestOfStatement(t *testing.T) {
	s, mode := ParseShownTable(shownTable), sqltext.Mode{}
	withoutParent, _ := s.WithoutKeys(func(k Key) bool { return k.Op == AddForeignKey })
	trigger, _ := WithTriggerTable("CREATE TRIGGER `on` BEFORE INSERT ON a.t FOR EACH ROW DO 1", mode, "u")
	for _, c := range [][2]string{
		{withoutParent, strings.Replace(shownTable, ",\n  "+s.Keys[3].Text, "", 1)},
		{s.WithoutNextID(), strings.Replace(shownTable, " AUTO_INCREMENT=7", "", 1)},
		{s.WithoutTablespace(), strings.Replace(shownTable, " TABLESPACE `space`", "", 1)},
		{trigger, "CREATE TRIGGER `on` BEFORE INSERT ON u FOR EACH ROW DO 1"},
		{WithoutDefiner("CREATE DEFINER=`a`@`` SQL SECURITY DEFINER VIEW v AS DO 1", mode), "CREATE SQL SECURITY DEFINER VIEW v AS DO 1"},
		{WithoutDefiner("CREATE DEFINER=CURRENT_USER() EVENT e", mode), "CREATE EVENT e"},
		{WithIfExists("DROP TEMPORARY TABLE t", mode), "DROP TEMPORARY TABLE IF EXISTS t"},
		{WithIfExists("DROP VIEW IF EXISTS v", mode), "DROP VIEW IF EXISTS v"},
		{DisabledOnReplica("CREATE EVENT disable ON SCHEDULE AT 1 DISABLE DO DO 1", mode), "CREATE EVENT disable ON SCHEDULE AT 1 DISABLE ON REPLICA DO DO 1"},
	} {
		if c[0] != c[1] {
			t.Errorf("got %s\nwant %s", c[0], c[1])
		}
	}
}

func TestAccountsAreRead(t *testing.T) {
	a, b := AccountName{"a", "%"}, AccountName{"b", "h.example"}
	for text, want := range map[string]AccountStatement{
		"DROP ROLE IF EXISTS a, 'b'@h.example":             {Verb: Drop, Accounts: []AccountName{a, b}},
		"RENAME USER `a`@'%' TO b@'h.example'":             {Verb: Rename, Accounts: []AccountName{a}, NewNames: []AccountName{b}},
		"ALTER USER a IDENTIFIED BY ',', a ACCOUNT UNLOCK": {Verb: Alter, Accounts: []AccountName{a, a}, ResetsFailedLogins: true},
		"ALTER USER a@ ACCOUNT LOCK":                       {Verb: Alter, Accounts: []AccountName{{User: "a"}}},
		"DROP USER a, CURRENT_USER":                        {Verb: Drop, Accounts: []AccountName{a}, Unknown: true},
		"ALTER USER a IDENTIFIED BY '\\', b":               {Verb: Alter, Accounts: []AccountName{a}, Unknown: true},
		"SET PASSWORD FOR a = ''":                          {Unknown: true},
	} {
		if got := ParseAccounts(text, sqltext.Mode{}); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %+v", text, got)
		}
	}
}

func TestTruncatedTextsCauseNoPanic(t *testing.T) {
	for _, whole := range []string{shownTable, "CREATE TABLE t (a INT,, KEY (), ) AUTO_INCREMENT", "RENAME USER a@b TO c@d", "CREATE DEFINER = a@b EVENT e"} {
		for n := range len(whole) + 1 {
			text := whole[:n]
			ParseShownTable(text).WithoutKeys(func(Key) bool { return true })
			ParseAccounts(text, sqltext.Mode{})
			WithoutDefiner(text, sqltext.Mode{})
		}
	}
}

package schema

import (
	"fmt"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

func TestTimeOfLastChangeIsTrackedPerTable(t *testing.T) {
	var tracker Tracker
	check := func(schema, table string, want int64) {
		t.Helper()
		n := Name{schema, table}
		if got := tracker.LastOf(n); tracker.Changed(n) != (want > 0) || (want > 0 && got.Unix() != want) {
			t.Errorf("%v: changed at %v, want second %d", n, got, want)
		}
	}
	record := func(second int64, text string) {
		tracker.Record(time.Unix(second, 0), ChangeOf(text, sqltext.Mode{}, "shop", nil).Tables(Redefined)...)
	}
	record(1, "DROP TABLE Shop.Größe")
	record(2, "DROP DATABASE old")
	record(3, "GRANT SELECT ON t TO u")
	check("shop", "größe", 1)
	check("shop", "t", 0)
	check("old", "t", 2)
	record(3, "DROP TABLE `gr\xf6\xdfe`")
	check("shop", "größe", 3)
	check("new", "t", 0)
	record(4, "SOMETHING NEW")
	check("new", "t", 4)
	for i := range maxTracked + 1 {
		record(5, fmt.Sprint("DROP TABLE many.t", i))
	}
	check("shop", "t", 5)
}

// The test on a server shows that ChangeOf reports enough. This one shows that it reports no more.
func TestStatementsChangeOnlyWhatTheyName(t *testing.T) {
	for text, want := range map[string]string{
		"XA COMMIT X'01',X'',1":                            "[] programs=false",
		"FLUSH TABLES":                                     "[] programs=false",
		"SET PASSWORD FOR u = 'x'":                         "[] programs=false",
		"DROP TEMPORARY TABLE IF EXISTS t":                 "[] programs=false",
		"TRUNCATE TABLE t":                                 "[] programs=false",
		"ALTER DATABASE CHARSET gbk":                       "[] programs=false",
		"CREATE TABLE e.t LIKE u":                          "[{e t}] programs=false",
		"DROP INDEX i ON t":                                "[{d t}] programs=false",
		"ALTER TABLE t EXCHANGE PARTITION p WITH TABLE u":  "[{d t} {d u}] programs=false",
		"ALTER TABLE e.t RENAME u":                         "[{e t} {d u}] programs=true",
		"CREATE TRIGGER g AFTER DELETE ON t FOR EACH ROW ": "[] programs=true",
		"DROP DATABASE e":                                  "[{e }] programs=true",
		"DROP TABLE a, ":                                   "[{ }] programs=true",
		"":                                                 "[{ }] programs=true",
	} {
		c := ChangeOf(text, sqltext.Mode{}, "d", nil)
		if got := fmt.Sprintf("%v programs=%v", c.Tables(Redefined), c.AffectsPrograms()); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

func TestTruncatedDefinitionsCauseNoPanic(t *testing.T) {
	const text = "CREATE TABLE t (a int NOT NULL, PRIMARY KEY (a(3) DESC,((a + 1))), CONSTRAINT k FOREIGN KEY (a) REFERENCES s.p (x) ON DELETE SET NULL)"
	for n := range len(text) + 1 {
		ParseTable(Name{}, sqltext.Tokenize(text[:n], sqltext.Mode{}))
		ChangeOf(text[:n], sqltext.Mode{}, "", nil)
	}
	if _, complete := ParseTable(Name{}, sqltext.Tokenize("CREATE TABLE `t` (`a` int, VECTOR KEY `v` (`a`))", sqltext.Mode{})); complete {
		t.Error("an unknown kind of index is not reported")
	}
}

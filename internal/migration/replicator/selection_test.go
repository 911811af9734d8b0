package replicator

import (
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/migration/filter"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/sql/ddl"
)

func selectionOf(text string) selection {
	return selection{
		query:  newQuery(queryevent.Query{Text: text, Schema: "shop"}, nil),
		filter: filter.Filter{Exclude: []string{"old", "shop.x*"}}, named: func(ddl.Name) {},
	}
}

func TestExcludedObjectsAreRemovedFromDDL(t *testing.T) {
	const (
		same    = "same"
		omitted = "omitted"
		refused = "refused"
	)
	for text, want := range map[string]string{
		"CREATE TABLE t LIKE mysql.user":                           same,
		"CREATE TABLE IF NOT EXISTS x (a INT)":                     omitted,
		"CREATE TABLE mysql.rds_heartbeat2 (id INT)":               omitted,
		"CREATE DEFINER = a@b VIEW sys.v AS SELECT 1":              omitted,
		"CREATE UNIQUE INDEX x ON t (a)":                           same,
		"DROP INDEX i ON `shop`.`x1`":                              omitted,
		"TRUNCATE x":                                               omitted,
		"TRUNCATE TABLE t":                                         same,
		"DROP TABLE `x`,`a`,`x2`,`b`,old.c /* generated */":        "DROP TABLE `a`,`b` /* generated */",
		"DROP VIEW IF EXISTS x, old.v":                             omitted,
		"OPTIMIZE TABLE t, x":                                      "OPTIMIZE TABLE t",
		"RENAME TABLE x TO x2, a TO b":                             "RENAME TABLE a TO b",
		"RENAME TABLE a TO old.a":                                  refused,
		"ALTER TABLE x ADD c INT, RENAME AS t":                     refused,
		"ALTER TABLE t RENAME COLUMN x TO x2":                      same,
		"ALTER TABLE x EXCHANGE PARTITION p WITH TABLE t":          refused,
		"CREATE TRIGGER x BEFORE INSERT ON t FOR EACH ROW DO 1":    same,
		"CREATE TRIGGER g BEFORE INSERT ON x FOR EACH ROW DO 1":    omitted,
		"CREATE TRIGGER old.g AFTER INSERT ON t FOR EACH ROW DO 1": omitted,
		"ALTER TABLE t RENAME = x":                                 refused,
		"ALTER TABLE .t FORCE":                                     refused,
		"DROP LIBRARY old.l":                                       omitted,
		"DROP TRIGGER g":                                           same,
		"DROP TRIGGER other.g":                                     same,
		"CREATE PROCEDURE x() DROP TABLE x":                        same,
		"ALTER EVENT old.e DISABLE":                                omitted,
		"DROP DATABASE IF EXISTS old":                              omitted,
		"ALTER DATABASE CHARACTER SET latin1":                      same,
		"CREATE TABLESPACE x":                                      same,
	} {
		got, keep, err := selectionOf(text).definition()
		switch {
		case err != nil:
			got = refused
		case !keep:
			got = omitted
		case got == text:
			got = same
		}
		if strings.ReplaceAll(got, " ", "") != strings.ReplaceAll(want, " ", "") {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}

func TestFilterRespectsCaseSensitivityOfSource(t *testing.T) {
	for _, ignoreCase := range []bool{false, true} {
		c := selectionOf("TRUNCATE SYS.t")
		c.filter.IgnoreCase = ignoreCase
		if replicated := c.table(c.ddl.Table()); replicated == ignoreCase {
			t.Errorf("the source ignores case: %v; replicated: %v", ignoreCase, replicated)
		}
	}
}

func TestOnlyDMLOnExcludedTablesIsSkipped(t *testing.T) {
	for text, want := range map[string]bool{
		"INSERT INTO mysql.rds_heartbeat2(id, value) VALUES (1, 2) ON DUPLICATE KEY UPDATE value = 2": true,
		"REPLACE LOW_PRIORITY x SELECT * FROM t":                                                      true,
		"UPDATE IGNORE `mysql`.`heartbeat` SET ts = 1":                                                true,
		"DELETE FROM mysql.rds_sysinfo WHERE name = ''":                                               true,
		"INSERT INTO t SELECT * FROM mysql.user":                                                      false,
		"UPDATE x, t SET t.a = 1":                                                                     false,
		"UPDATE x AS y JOIN t SET t.a = 1":                                                            false,
		"DELETE FROM x, t USING x JOIN t":                                                             false,
		"DELETE x, t FROM x JOIN t":                                                                   false,
		"UPDATE mysql.heartbeat h JOIN t USING (id) SET h.ts = t.ts":                                  true,
		"UPDATE x JOIN t USING (id) SET ts = 1":                                                       false,
		"DELETE FROM x FOR PORTION OF p FROM 1 TO 2":                                                  false,
		"SELECT mysql.f()":                                                                            false,
	} {
		if got := selectionOf(text).changesOnlyExcluded(); got != want {
			t.Errorf("%s: %v", text, got)
		}
	}
}

package rewrite

import (
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

func TestOnlyQueriesOfReplacedPrivilegesAreRewritten(t *testing.T) {
	for text, want := range map[string]int{
		"SELECT * FROM mysql.user":                                                 1,
		"DO 1; USE mysql; select u.* from db, user as u":                           1,
		"SELECT Reload_priv FROM mysql.user UNION SELECT * FROM `mysql`.`user`":    2,
		"SELECT Reload_priv FROM mysql.user UNION SELECT user FROM mysql.user":     1,
		"SELECT * FROM (mysql.user JOIN t)":                                        1,
		"SELECT * FROM t STRAIGHT_JOIN mysql.user":                                 1,
		"USE mysql; WITH c AS (SELECT 1) SELECT * FROM user":                       1,
		"SELECT (WITH c AS (SELECT * FROM mysql.user) SELECT 1 FROM c)":            0,
		"SELECT 1 FROM t JOIN Information_Schema.User_Privileges p ON 1":           1,
		"SELECT user, host, COUNT(*) FROM mysql.user":                              0,
		"SELECT /*!40001 SQL_NO_CACHE */ * FROM mysql.user":                        0,
		"SELECT * FROM (SELECT * FROM mysql.user) u":                               1,
		"(SELECT Reload_priv FROM mysql.user) UNION ((SELECT * FROM mysql.user))":  2,
		"SELECT 1 UNION (SELECT Reload_priv FROM mysql.user)":                      1,
		"WITH u AS (SELECT * FROM mysql.user) SELECT * FROM u":                     1,
		"SELECT 1 FROM t WHERE (a AND b IN (SELECT Reload_priv FROM mysql.user))":  1,
		"SELECT (SELECT Reload_priv FROM mysql.user LIMIT 1)":                      0,
		"(SELECT * FROM mysql.user) FOR UPDATE":                                    0,
		"WITH u AS (SELECT * FROM mysql.user) DELETE FROM t":                       0,
		"USE mysql; WITH user AS (SELECT 1) SELECT * FROM user":                    0,
		"USE mysql; SELECT * FROM db WHERE TRIM('x' FROM user) = ''":               0,
		"SELECT * FROM mysql.db WHERE (":                                           0,
		"SELECT * FROM mysql.user u USE INDEX (PRIMARY)":                           0,
		"SELECT mysql.user.Reload_priv FROM mysql.user":                            0,
		"SELECT *, mysql.user FROM app.user mysql ORDER BY 1, mysql.user":          0,
		"SELECT * FROM user WHERE name = 'mysql'; CREATE VIEW v AS TABLE app.user": 0,
	} {
		got, _ := checkedRewrite(t, new(Session), text, Context{Schema: "app", MultiStatements: true, Mode: sqltext.Mode{Version: 80400}})
		if strings.Count(got, unmerged) != want {
			t.Errorf("%s\nbecomes %s", text, got)
		}
	}
}

// Executing the rows of SHOW GRANTS must not give any privilege a grant option that it lacks.
func TestDisplayedGrantsKeepTheirGrantOptions(t *testing.T) {
	const to, option = " ON *.* TO `u`@`%`", " WITH GRANT OPTION"
	for _, c := range []struct{ stored, shown []string }{
		{[]string{"SELECT" + to, ReadPrivilege + to + option}, []string{"SELECT" + to, "REPLICATION SLAVE" + to + option}},
		{[]string{"USAGE" + to + option, ReadPrivilege + to}, []string{"USAGE" + to + option, "REPLICATION SLAVE" + to}},
		{[]string{"SELECT, EVENT" + to, ReadPrivilege + ",ROLE_ADMIN" + to}, []string{"SELECT, REPLICATION SLAVE, EVENT" + to, "ROLE_ADMIN" + to}},
	} {
		got := DisplayGrants([]string{"GRANT " + c.stored[0], "GRANT " + c.stored[1]})
		if !slices.Equal(got, []string{"GRANT " + c.shown[0], "GRANT " + c.shown[1]}) {
			t.Errorf("%q is shown as %q", c.stored, got)
		}
	}
}

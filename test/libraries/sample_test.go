package libraries

import (
	"regexp"
	"slices"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// sample maps programs to a pattern of the commands before which they pause; "" selects all. Each program stands for
// something that a library sends unasked, or for an error that it would misread.
var sample = map[string]string{
	"service/spring-boot/connectorj/plain":                 "",
	"service/spring/connectorj-tuned/batches":              "",                        // COM_SET_OPTION
	"service/spring/connectorj/streaming":                  "",                        // net_write_timeout
	"service/spring/mariadb-tuned/caught-duplicate":        "",                        // an error as the first response
	"service/quartz/connectorj/schedule-and-fire":          "sql_select_limit|COMMIT", // setMaxRows
	"service/hibernate/connectorj/joined-bulk":             "HT_payments|COMMIT",      // a temporary table
	"service/mybatis/connectorj-tuned/select-key-and-clob": "",                        // long data
	"service/mybatis/mariadb/select-key-autocommit":        "",                        // LAST_INSERT_ID() after a commit
	"service/jooq/connectorj/insert-ignore-and-upsert":     "(?i)warnings|COMMIT",
	"service/jooq/connectorj/group-concat":                 "group_concat|COMMIT",
	"migration/flyway/connectorj/migrate":                  "WARNINGS|INSERT|COMMIT|customers",

	"service/aiomysql/default/autocommit-upsert":              "",         // SHOW WARNINGS after a commit
	"service/aiomysql/default/upserts":                        "",         // the same in a transaction
	"service/aiomysql/default/callproc":                       "SET|CALL", // user variables before a transaction
	"service/connector-python/default/autocommit-callproc-in": "",         // the arguments of a committed call
	"service/django/pymysql/joins-with-ordering":              "FROM|COMMIT",
	"service/sqlalchemy/pymysql/has-table":                    "DESCRIBE|INSERT|COMMIT",
	"migration/alembic/pymysql/upgrade":                       "DESCRIBE|CREATE TABLE|COMMIT", // also a cascading foreign key
}

// TestSample is the part of TestServicesNoticeNoChangeOfMaster that the gate runs. Each of its pauses must continue,
// unless another run has overtaken its snapshot.
func TestSample(t *testing.T) {
	if *programPattern != "sample" {
		testenv.RunBy(t, "test-libraries-sample")
	}
	c := startServiceCluster(t)
	sampled := slices.DeleteFunc(selectedLanguages(t), func(l language) bool { return l.dir != "python" && l.dir != "java" })
	s := openSuite(t, credentials{c.User, c.Password}, sampled, func(name string) bool {
		_, ok := sample[name]
		return ok
	})
	s.moveTo(t, c)
	pauses := filter(s.pauses(), func(p pause) bool { return regexp.MustCompile(sample[p.name]).MatchString(p.text()) })
	for name := range sample {
		if !slices.ContainsFunc(pauses, func(p pause) bool { return p.name == name }) {
			t.Errorf("the sample has no pause of %s", name)
		}
	}
	s.playRounds(t, allChanges, pauses)
	s.results.require(t, 100)
}

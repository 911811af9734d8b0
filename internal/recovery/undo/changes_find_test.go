package undo

import (
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/replication/rowsearch"
)

func TestFoundStatementsHaveNoPasswords(t *testing.T) {
	for _, text := range []string{
		"CREATE PROCEDURE kept() BEGIN DO 1; ALTER USER u IDENTIFIED BY 's3cret'; END",
		`CREATE EVENT kept ON SCHEDULE EVERY 1 DAY DO SET PASSWORD FOR u = "s3cret"`,
		"CREATE TABLE kept (k INT) CONNECTION='mysql://a:s3cret@h/d/t'",
		`CREATE PROCEDURE kept() BEGIN DO '\'; ALTER USER u IDENTIFIED BY 's3cret'; DO '\'; END`,
	} {
		if got := describeFound(rowsearch.Found{Statement: text}).Text; strings.Contains(got, "s3cret") || !strings.Contains(got, "kept") {
			t.Errorf("%s is shown as %s", text, got)
		}
	}
	const plain = "CREATE TABLE t (v CHAR(1) DEFAULT 'a') /* unchanged */"
	if got := describeFound(rowsearch.Found{Statement: plain}).Text; got != plain {
		t.Errorf("%s is shown as %s", plain, got)
	}
}

package rewrite

import (
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

func TestOnlyEncryptedClusterEncryptsDatabases(t *testing.T) {
	for _, form := range []string{
		"CREATE DATABASE /*!32312 IF NOT EXISTS*/ `d` /*!40100 DEFAULT CHARACTER SET utf8mb4 */ /*!80016 DEFAULT ENCRYPTION=? */",
		"alter schema encryption encryption ?",
		"CREATE TABLE t (a INT) ENCRYPTION='N'",
	} {
		for encrypted, value := range map[bool]string{false: "'n'", true: "'Y'"} {
			got, _ := new(Session).Rewrite(strings.ReplaceAll(form, "?", "'n'"), Context{Mode: sqltext.Mode{Version: 80400}, Encrypted: encrypted})
			if want := strings.ReplaceAll(form, "?", value); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		}
	}
}

func TestTemporaryTableLosesEncryptionOption(t *testing.T) {
	for text, want := range map[string]string{
		"CREATE TEMPORARY TABLE t (a INT) ENGINE=InnoDB ENCRYPTION='Y'": "CREATE TEMPORARY TABLE t (a INT) ENGINE=InnoDB",
		"CREATE TEMPORARY TABLE t (a INT) ENCRYPTION 'Y', COMMENT 'c'":  "CREATE TEMPORARY TABLE t (a INT) COMMENT 'c'",
		"CREATE TEMPORARY TABLE t SELECT encryption = 'Y' FROM u":       "CREATE TEMPORARY TABLE t SELECT encryption = 'Y' FROM u",
	} {
		if got, _ := new(Session).Rewrite(text, Context{Encrypted: true}); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

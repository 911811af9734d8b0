package statement

import (
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

func TestChangesOfGlobalVariablesAreParsed(t *testing.T) {
	const other, unsupported = "(other)", "(unsupported)"
	for text, want := range map[string]string{
		"SET GLOBAL long_query_time = 0.5;":                                 "long_query_time=0.5",
		"/* c */ set persist A := on, b = DEFAULT, @@GLOBAL.`c` = @x":       "a='on' b= c=@x",
		"SET @@persist.a = IF(@@global.a >= 1, /* c */ ?, NULL)":            "a=IF(@@global.a >= 1, ?, NULL)",
		"/*!50606 SET GLOBAL a = 1 */ /*!50606 + 2 */":                      "a=1 + 2",
		"SET @@global.validate_password.length = TRUE":                      "validate_password.length=TRUE",
		"SET GLOBAL TRANSACTION READ WRITE, ISOLATION LEVEL read committed": "transaction_read_only='OFF' transaction_isolation='READ-COMMITTED'",
		"\v\fSET GLOBAL a = 1":                                              "a=1",
		"RESET PERSIST IF EXISTS a":                                         "a=",
		"INSTALL COMPONENT 'file://component_validate_password'":            "validate_password.enabled='ON'",
		"UNINSTALL COMPONENT 'file://component_validate_password'":          "validate_password.enabled='OFF'",
		"SET GLOBAL a = 1, SESSION b = 2":                                   unsupported,
		"SET GLOBAL a = 1, @@b = 2":                                         unsupported,
		"SET @@GLOBAL.a = 1, b = 2":                                         unsupported,
		"SET NAMES utf8mb4, @old = @@GLOBAL.a, GLOBAL a = 1":                unsupported,
		"SET PERSIST_ONLY a = 1":                                            unsupported,
		"SET GLOBAL a = 1; SELECT 1":                                        unsupported,
		"PREPARE s FROM 'SET GLOBAL a = 1'":                                 unsupported,
		"RESET PERSIST":                                                     unsupported,
		"SET @a = @@GLOBAL.a, b = 'global'":                                 other,
		"SET SESSION TRANSACTION READ ONLY":                                 other,
		"SET GLOBAL a =":                                                    other,
		"SET":                                                               other,
		"INSTALL COMPONENT 'file://component_other'":                        other,
		"INSERT INTO global VALUES (1)":                                     other,
	} {
		got := other
		if g := ParseGlobal(rewrite.ScriptOf(text, sqltext.Mode{})); g != nil {
			var all []string
			for _, a := range g.Assignments {
				all = append(all, a.Name+"="+a.Value)
			}
			got = strings.Join(all, " ")
			if g.Unsupported != "" {
				got = unsupported
			}
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

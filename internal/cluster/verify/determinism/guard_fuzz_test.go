package determinism

import (
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// FuzzGuard covers the analysis of a text that the server has not accepted yet.
func FuzzGuard(f *testing.F) {
	f.Add("ALTER TABLE d.t ADD id SERIAL, ADD (g INT AS (a / 3) STORED), AUTO_INCREMENT = 5, ADD CHECK (WEEK(b) > 1)")
	f.Add("SET @@time_zone = '+01:00', @s = 'CREATE INDEX i ON t ((a / 2))'; PREPARE p FROM @s; EXECUTE p; CALL d.p(1)")
	f.Add("UPDATE /*+ SET_VAR(div_precision_increment = 8) */ t SET a = 1; XA PREPARE 'a'; OPTIMIZE TABLE a, b")
	f.Fuzz(func(t *testing.T, text string) {
		var script sqltext.Script
		rewrite.Recognize(&script, text, rewrite.Syntax{MultiStatements: true})
		if _, err := New(Options{}).Admit(t.Context(), &proxy.GuardedCommand{Script: &script, Session: new(proxy.GuardedSession)}); err != nil {
			t.Errorf("a member that only forwards the command has refused it: %v", err)
		}
	})
}

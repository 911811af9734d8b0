package proxy

import (
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// The proxy refuses a statement that it cannot read if it names the mysql schema. A mere syntax
// error must still get the server's error.
func TestSyntaxErrorNearSystemSchemaGetsTheServersError(t *testing.T) {
	server := realMysqld(t)
	opt := testOptions(server.socket)
	opt.Key = server.key
	server.withTracking(t, &opt)
	n := startNode(t, opt)
	n.SetRoute(Local())
	db := openDB(t, n.rw, "sha2", func(c *mysql.Config) { c.MultiStatements = true })
	for text, code := range map[string]uint16{
		"SELEC * FROM mysql.user":                                                          wire.CodeSyntax,
		"DO 1; SELEC * FROM mysql.user":                                                    wire.CodeSyntax,
		"DELETE FROM mysql.db WHERE":                                                       wire.CodeSyntax,
		"CREATE VIEW t.unreadable AS SELECT COUNT(*) FROM mysql.user WHERE":                wire.CodeSyntax,
		"CREATE PROCEDURE t.unreadable() BEGIN SELECT 1 FROM mysql.user; SELEC 1; END":     wire.CodeSyntax,
		"DO 1; CREATE PROCEDURE t.unreadable() BEGIN SELECT 1 FROM mysql.user; DO (1; END": wire.CodeSyntax,
		"DO 1; CREATE PROCEDURE t.writes() BEGIN DO 1; DELETE FROM mysql.db WHERE 0; END":  wire.CodeTableAccessDenied,
	} {
		if _, err := db.ExecContext(t.Context(), text); !wire.HasCode(err, code) {
			t.Errorf("%s: %v, want error %d", text, err, code)
		}
	}
}

package programs

import (
	"context"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

func TestSearchesAreFoundThroughPrograms(t *testing.T) {
	c := New(Source{Load: func(context.Context) ([]sqladmin.Program, error) { return nil, nil }})
	searches := func(text string) bool {
		var script sqltext.Script
		rewrite.Recognize(&script, text, rewrite.Syntax{MultiStatements: true})
		return c.Searches(&script).MayUse("docs")
	}
	if !searches("SELECT * FROM v") {
		t.Error("an incomplete catalog rules out a search")
	}
	if err := c.load(t.Context(), time.Now); err != nil {
		t.Fatal(err)
	}
	for _, definition := range []string{
		"CREATE VIEW plain AS SELECT * FROM docs",
		"CREATE VIEW found AS SELECT * FROM plain WHERE MATCH (a) AGAINST ('x')",
		"CREATE FUNCTION hits() RETURNS INT RETURN (SELECT COUNT(*) FROM found)",
		"CREATE TRIGGER g BEFORE INSERT ON log FOR EACH ROW SET NEW.n = hits()",
		"CREATE PROCEDURE dynamic() BEGIN PREPARE s FROM @q; EXECUTE s; END",
		"CREATE PROCEDURE harmless() SELECT * FROM plain",
	} {
		c.Observe(definition, sqltext.Mode{})
	}
	for text, want := range map[string]bool{
		"SELECT * FROM d.`docs` WHERE MATCH (a) AGAINST ('x')": true,
		"SELECT * FROM plain WHERE MATCH (a) AGAINST ('x')":    true,
		"DO 1; SELECT * FROM found":                            true,
		"SET @n = hits()":                                      true,
		"INSERT INTO log VALUES (1)":                           true,
		"CALL dynamic()":                                       true,
		"EXECUTE s":                                            true,
		"CALL sys.execute_prepared_stmt(@q)":                   true,
		"CREATE TABLE copy SELECT * FROM found":                true,
		"CREATE EVENT e ON SCHEDULE EVERY 1 DAY DO BEGIN DO 1; DO hits(); END": true,
		"SELECT * FROM other WHERE MATCH (a) AGAINST ('x')":                    false,
		"INSERT INTO docs VALUES ('a match against us')":                       false,
		"SELECT * FROM plain, log":                                             false,
		"CALL harmless()":                                                      false,
		"SHOW CREATE VIEW found":                                               false,
		"ALTER TABLE docs FORCE":                                               false,
		"SET NAMES utf8mb4; BEGIN; SELECT 1; COMMIT":                           false,
	} {
		if got := searches(text); got != want {
			t.Errorf("%s: may search is %v, want %v", text, got, want)
		}
	}
}

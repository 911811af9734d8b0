package mysqlsuite

import (
	"math/rand/v2"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/rowsafety"
	"github.com/phxsql/phxsql/internal/mysql/systemschema"
	interrupted "github.com/phxsql/phxsql/internal/proxy/outcome"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/schema"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// A panic in a reader of logged statements would stop all members, again and again. The readers
// therefore get each form of statement in the suite, whole and cut off at a random token.
func TestReadersOfStatementsDoNotPanic(t *testing.T) {
	testenv.OnlyFull(t)
	rng := rand.New(rand.NewPCG(testenv.Seed(t, 1), 0))
	seen := map[string]bool{}
	for _, text := range distinctStatements(t, downloadedTests(t), true) {
		tokens := sqltext.Tokenize(text, sqltext.Mode{})
		if form := formOf(tokens); len(tokens) > 0 && (testenv.Long() || !seen[form]) {
			seen[form] = true
			readInAllWays(t, text)
			readInAllWays(t, text[:tokens[rng.IntN(len(tokens))].From])
		}
	}
	t.Logf("%d forms", len(seen))
}

// formOf returns the first words of a statement, without those that have digits, as most names do.
func formOf(tokens sqltext.Tokens) string {
	const words = 6
	return strings.ToLower(tokens[:min(words, len(tokens))].JoinFunc(func(t sqltext.Token) string {
		if t.Kind != sqltext.Word || strings.ContainsAny(t.Text, "0123456789") {
			return "?"
		}
		return t.Text
	}))
}

func readInAllWays(t *testing.T, text string) {
	defer func() {
		if problem := recover(); problem != nil {
			t.Fatalf("%.300q: %v\n%s", text, problem, debug.Stack())
		}
	}()
	var mode sqltext.Mode
	script := rewrite.ScriptOf(text, mode)
	var analysis statement.Analysis
	analysis.Analyze(text, mode, true)
	statement.Programs(text, mode)
	statement.WritesOf(text, mode)
	statement.InputsOf(script)
	interrupted.Decide(&interrupted.Statement{Text: text, Analysis: &analysis}, interrupted.Done{Transactions: 1})
	schema.ChangeOf(text, mode, "test", nil)
	rewrite.Prepared(text, mode)
	rewrite.AsSelect(text, mode)
	rewrite.AsSelectOfRows(text, mode)
	ddl.ParseAccounts(text, mode)
	syntax.HeadingOf(text, mode)
	syntax.ParseWhole(text, mode).References()
	for _, s := range syntax.OfScript(script) {
		s.MayChange()
		statement.AccessOf(s, statement.Bindings{PlainStrings: true})
		statement.SnapshotReadsOf(s, statement.Bindings{})
		statement.ListsUserVariables(s)
		statement.PlainInsertOf(s)
		systemschema.Definitions(s, "mysql")
		systemschema.Withheld(s, "test")
		rowsafety.Summarize(s.Tokens)
		rewrite.Steps(rewrite.Body(s.Tokens))
	}
}

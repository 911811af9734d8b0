package syntax_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/golden"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

func samples(t testing.TB) []string {
	text, err := os.ReadFile("testdata/statements.sql")
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimSpace(string(text)), "\n")
}

func TestOutlines(t *testing.T) {
	var b strings.Builder
	for _, text := range samples(t) {
		b.WriteString(text + "\n")
		describe(&b, "  ", syntax.ParseText(text, sqltext.Mode{}))
	}
	golden.CompareFile(t, "testdata/outlines.txt", b.String())
}

func describe(b *strings.Builder, indent string, s *syntax.Statement) {
	line := func(parts ...string) {
		b.WriteString(indent + strings.Join(slices.DeleteFunc(parts, func(p string) bool { return p == "" }), " ") + "\n")
	}
	flag := func(set bool, text string) string { return map[bool]string{true: text}[set] }
	clause := func(name string, t sqltext.Tokens) string { return flag(len(t) > 0, name+"["+t.Join()+"]") }
	kinds := strings.Fields("other query insert replace update delete load call do set use show explain " +
		"definition block conditional loop handler declare return jump")
	line(kinds[s.Kind], s.Label, flag(s.Unknown, "UNKNOWN"), flag(s.Ignore, "ignore"),
		clause("with", s.With), clause("columns", s.Columns), clause("source", s.Source))
	indent += "  "
	for _, t := range s.Tables {
		var roles []string
		for i, role := range strings.Fields("reads inserts updates deletes defines refers") {
			roles = append(roles, flag(t.Role&(1<<i) != 0, role))
		}
		line(append(roles, t.Schema+"."+t.Name.Name, flag(t.Alias != "", "as "+t.Alias), flag(t.Hinted, "hinted"), strings.Join(t.Updated, ","))...)
	}
	for _, c := range s.Calls {
		line("calls", c.Schema+"."+c.Name.Name, clause("", c.Arguments))
	}
	for _, q := range s.Blocks {
		line(strings.Fields("outermost in-with in-list in-from in-expression")[q.Position], flag(q == s.Main, "main"),
			clause("", q.Verb), clause("list", q.List),
			clause("from", q.From), clause("where", q.Where), clause("order", q.Order), clause("limit", q.Limit), clause("into", q.Into),
			clause("locks", slices.Concat(q.Locks...)))
	}
	for _, row := range s.Rows {
		line(clause("row", row))
	}
	for _, a := range slices.Concat(s.Assignments, s.OnDuplicate) {
		line(clause("assigns", a.Target), clause("", a.Value))
	}
	for _, branch := range s.Branches {
		line("branch", clause("", branch.Condition))
		for _, nested := range branch.Body {
			describe(b, indent+"  ", nested)
		}
	}
}

// checkInvariants holds for any text.
func checkInvariants(t *testing.T, text string) {
	tokens := sqltext.Tokenize(text, sqltext.Mode{})
	for _, root := range append(syntax.ParseAll(tokens), syntax.ParseBody(tokens)) {
		for s := range root.All() {
			if s.Unknown && !root.Unknown {
				t.Errorf("only a nested statement is unknown in %q", text)
			}
			for _, table := range s.Tables {
				if len(table.Tokens) == 0 || table.Role == 0 {
					t.Errorf("the table %+v of %q is incomplete", table, text)
				}
			}
			if s.IsWrite() && !s.Unknown && len(slices.Collect(s.AllTables(syntax.Changes))) == 0 {
				t.Errorf("the write in %q changes no table", text)
			}
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, text := range samples(f) {
		f.Add(text)
	}
	f.Fuzz(checkInvariants)
}

func TestDamagedStatementsKeepInvariants(t *testing.T) {
	rng := rand.New(rand.NewPCG(testenv.Seed(t, 1), 0))
	g, texts := generator{rng: rng}, samples(t)
	for range 20_000 {
		tokens := sqltext.Tokenize(g.pick(texts...), sqltext.Mode{})
		if rng.IntN(8) == 0 {
			tokens = sqltext.Tokenize(g.statement(), sqltext.Mode{})
		}
		other := sqltext.Tokenize(g.pick(texts...), sqltext.Mode{})
		cut := rng.IntN(len(tokens))
		inserted := other[rng.IntN(len(other)):]
		var words []string
		for _, token := range slices.Concat(tokens[:cut], inserted[:min(rng.IntN(4), len(inserted))], tokens.From(cut+rng.IntN(2)*rng.IntN(30))) {
			words = append(words, token.Text)
		}
		checkInvariants(t, strings.Join(words, " "))
	}
}

// shapes are texts in which a part, or a pair of parts, is repeated.
var shapes = [][4]string{
	{"SELECT ", "(", "1", ")"}, {"SELECT ", "f(", "1", ")"}, {"", "(", "SELECT 1", ")"}, {"UPDATE ", "(", "t", ")"},
	{"", "SELECT * FROM (", "TABLE t", ") x"}, {"", "WITH c AS (", "TABLE t", ") TABLE c"}, {"CREATE TABLE t ", "(", "a INT", ")"},
	{"CREATE PROCEDURE p() ", "BEGIN ", "DO 1; ", "END; "}, {"CREATE PROCEDURE p() ", "IF 1 THEN ", "DO 1; ", "END IF; "},
	{"", "CREATE EVENT e ON SCHEDULE AT 1 DO ", "DO 1", ""}, {"", "EXPLAIN ", "SELECT 1", ""},
}

func nest(shape [4]string, depth int) string {
	return shape[0] + strings.Repeat(shape[1], depth) + shape[2] + strings.Repeat(shape[3], depth)
}

func TestNestingIsLimited(t *testing.T) {
	for _, shape := range shapes[:9] {
		suffix := map[bool]string{true: " SET a = 1"}[shape[0] == "UPDATE "]
		for depth, unknown := range map[int]bool{syntax.MaxDepth - 2: false, syntax.MaxDepth + 1: true} {
			if got := syntax.ParseText(nest(shape, depth)+suffix, sqltext.Mode{}).Unknown; got != unknown {
				t.Errorf("%q, %d deep: Unknown is %v", shape, depth, got)
			}
			want := unknown && strings.Contains(shape[1], "(")
			if got := syntax.TooDeep(nest(shape, depth)+" '((('", sqltext.Mode{}); got != want {
				t.Errorf("%q, %d deep: TooDeep is %v", shape, depth, got)
			}
		}
	}
}

func TestMemoryIsLinear(t *testing.T) {
	wide := [][4]string{{"UPDATE ", "t, ", "t SET ", "a = 1, "}, {"DELETE ", "t, ", "t FROM t", ", t"}, {"INSERT t VALUES ", "ROW(1), ", "ROW(1)", ""}}
	for _, shape := range slices.Concat(shapes, wide) {
		for _, n := range []int{1000, 20_000} {
			tokens := sqltext.Tokenize(nest(shape, n), sqltext.Mode{})
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			syntax.ParseAll(tokens)
			runtime.ReadMemStats(&after)
			if perToken := int(after.TotalAlloc-before.TotalAlloc) / len(tokens); perToken > 1000 {
				t.Errorf("%q, %d times: %d bytes for each token", shape, n, perToken)
			}
		}
	}
}

func BenchmarkParse(b *testing.B) {
	for name, text := range map[string]string{
		"point select": "SELECT c FROM sbtest1 WHERE id = 5",
		"10,000 rows":  "INSERT INTO t VALUES " + strings.Repeat("(1, 'abc', NOW()), ", 9999) + "(1, 2, 3)",
	} {
		b.Run(fmt.Sprint(name, "/tokens"), func(b *testing.B) {
			for b.Loop() {
				sqltext.Tokenize(text, sqltext.Mode{})
			}
		})
		b.Run(fmt.Sprint(name, "/outline"), func(b *testing.B) {
			tokens := sqltext.Tokenize(text, sqltext.Mode{})
			for b.Loop() {
				syntax.Parse(tokens)
			}
		})
	}
}

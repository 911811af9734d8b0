package arch

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// tokenReaders are the packages of the program that may see SQL tokens, apart from those in
// internal/sql. All others must ask sql/syntax, sql/ddl or sql/schema. The list must only shrink.
var tokenReaders = []string{
	"internal/cluster/verify/determinism",
	"internal/cluster/verify/rehearsal",
	"internal/mysql/catalog",
	"internal/mysql/defects",
	"internal/mysql/diagnostics",
	"internal/mysql/logtext",
	"internal/mysql/mariadb",
	"internal/mysql/queryevent",
	"internal/mysql/rewrite",
	"internal/mysql/rowsafety",
	"internal/mysql/sqlfile",
	"internal/mysql/systemschema",
	"internal/mysql/table",
	"internal/mysql/tabledef",
	"internal/proxy/admission",
	"internal/proxy/limit",
	"internal/proxy/outcome",
	"internal/proxy/programs",
	"internal/proxy/state",
	"internal/proxy/statement",
	"internal/proxy",
	"internal/replication/binlogserver",
}

var (
	importsSQL = regexp.MustCompile(`"` + module + `internal/(sql/|mysql/catalog)`)
	// usesTokens matches the lexer's types and functions, and the ways to get tokens from other
	// packages.
	usesTokens = regexp.MustCompile(`sqltext\.(Tokens?|Tokenize|Head|Lexer|NewLexer|Word|Quoted|String|Number|Symbol|End)\b|` +
		`\.Tokens\b|\.Head\(|\.Verb\.Is\(|\.Parts\(\)`)
)

func TestOnlyListedPackagesSeeTokens(t *testing.T) {
	found := map[string]bool{}
	for _, file := range files(t, ".go") {
		name, _ := filepath.Rel(root, file)
		dir := filepath.ToSlash(filepath.Dir(name))
		if g := group(dir); strings.HasSuffix(name, "_test.go") || strings.HasPrefix(dir, "test/") || g == "sql" || g == "harness" {
			continue
		}
		text := read(t, file)
		if use := usesTokens.FindString(text); use != "" && importsSQL.MatchString(text) {
			found[dir] = true
			if !slices.Contains(tokenReaders, dir) {
				t.Errorf("%s uses %s: ask the statement's outline instead; see docs/internals/sql.md", name, use)
			}
		}
	}
	for _, dir := range tokenReaders {
		if !found[dir] {
			t.Errorf("remove %s from tokenReaders", dir)
		}
	}
}

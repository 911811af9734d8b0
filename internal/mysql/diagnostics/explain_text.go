package diagnostics

import (
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/sql/builtin"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Unexplainable is the reason why a sample statement cannot be explained. The reason never contains
// a literal from the statement.
type Unexplainable string

func (u Unexplainable) Error() string { return string(u) }

const (
	errTruncated = Unexplainable("the sample is truncated; for longer samples, run " +
		"'phxsql config set mysqld.performance_schema_max_sql_text_length 8192', and then 'phxsql switchover' when the followers have restarted")
	errMisread = Unexplainable("the sample depends on the sql_mode or the character set of its session")
)

// mayExplain reports whether a word may precede "(" in a statement that is passed to EXPLAIN. It
// must be a keyword, or a cheap built-in function without effects, because even EXPLAIN evaluates a
// function whose arguments are constant.
func mayExplain(word sqltext.Token) bool {
	const inputs = builtin.ReadsSettings | builtin.ReadsClock | builtin.ReadsLiveClock | builtin.Random
	traits := builtin.Lookup(word.Text, builtin.Oldest)
	return traits.Has(builtin.Keyword|builtin.Cheap) && traits.PureExcept(inputs)
}

// maxNesting limits the depth of parentheses in a statement that is explained. Nested function
// calls can build huge strings, and the server cannot be interrupted while it compares such
// strings.
const maxNesting = 10

// timeLimitHint matches an optimizer hint that has no effect on the plan.
var timeLimitHint = regexp.MustCompile(`(?i)/\*\+\s*MAX_EXECUTION_TIME\s*\(\s*\d+\s*\)\s*\*/`)

// selectOf builds the SELECT that is explained in place of a sampled statement. It checks all
// tokens first, so the result has no comment, subquery, variable or locking clause, and calls only
// the functions of mayExplain. The second result is true if the sampled statement is an
// UPDATE or a DELETE.
func selectOf(x Sample) (query string, converted bool, err error) {
	if strings.HasPrefix(x.Normalized, "PREPARE ") || strings.HasPrefix(x.Normalized, "EXECUTE ") {
		return "", false, Unexplainable("it is a prepared statement, whose parameters MySQL does not record")
	}
	tokens, err := sampleTokens(x)
	if err != nil {
		return "", false, err
	}
	if !tokens.Is(0, "select", "update", "delete", "with", "(") {
		return "", false, Unexplainable("only SELECT, UPDATE and DELETE are explained")
	}
	if err := checkTokens(tokens, x.Normalized); err != nil {
		return "", false, err
	}
	tokens = slices.DeleteFunc(tokens, func(t sqltext.Token) bool { // these modifiers are not allowed inside parentheses or in a SELECT
		return t.Is("high_priority", "low_priority", "sql_calc_found_rows")
	})
	// The result has no locking clause, so the optimizer does not lock the rows that it reads.
	rows, ok := rewrite.AsSelectOfRows(tokens.Join(), sqltext.Mode{})
	if !ok {
		return "", false, errMisread
	}
	return sqltext.Tokenize(rows.Text, sqltext.Mode{}).Join(), tokens.Is(0, "update", "delete"), nil
}

// sampleTokens returns the tokens of a complete sample, without a final semicolon.
func sampleTokens(x Sample) (tokens sqltext.Tokens, err error) {
	if x.Truncated || strings.HasSuffix(x.Text, "...") {
		return nil, errTruncated
	}
	lexer, end := sqltext.NewLexer(x.Text, sqltext.Mode{}), 0
	for {
		t, skipped := lexer.Next(), x.Text[end:]
		if t.Kind != sqltext.End {
			skipped = x.Text[end:t.From]
		}
		if skipped = timeLimitHint.ReplaceAllString(skipped, ""); strings.Contains(skipped, "/*!") || strings.Contains(skipped, "/*+") {
			return nil, Unexplainable("it has an optimizer hint or an executable comment")
		}
		if t.Kind == sqltext.End {
			break
		}
		tokens, end = append(tokens, t), t.To()
	}
	if lexer.Unterminated() || !utf8.ValidString(x.Text) {
		return nil, errMisread
	}
	if tokens.Is(len(tokens)-1, ";") {
		tokens = tokens[:len(tokens)-1]
	}
	return tokens, nil
}

// checkTokens returns an error if the tokens contain anything that the optimizer might execute. The
// error must not reveal the client's literals, and an apparent function name might be part of a
// misparsed literal. The error therefore names a function only if the name also appears in
// normalized, the statement's DIGEST_TEXT, which has no literals.
func checkTokens(tokens sqltext.Tokens, normalized string) error {
	depth := 0
	for i, t := range tokens {
		switch {
		case t.Is("("):
			name := tokens.At(i - 1)
			if depth++; depth > maxNesting {
				return Unexplainable("its parentheses are nested too deeply")
			}
			if i == 0 || name.Kind == sqltext.Symbol || (mayExplain(name) && !tokens.Is(i-2, ".")) ||
				tokens.Is(i+1, "select", "with", "table", "values") {
				continue
			}
			if !name.IsName() || !strings.Contains(strings.ToLower(normalized), name.Lower()) {
				return Unexplainable("it calls a function that EXPLAIN might execute")
			}
			return Unexplainable("it calls " + name.Value() + "(), which EXPLAIN might execute")
		case t.Is(")"):
			if depth--; depth < 0 {
				return errMisread
			}
		case depth > 0 && t.Is("select", "table", "values"):
			return Unexplainable("it has a subquery, which EXPLAIN might execute")
		case t.Is("@", "@@", ":=", "into"):
			return Unexplainable("it uses a variable or INTO")
		case t.Is(";"):
			return Unexplainable("the sample has several statements")
		case t.Kind == sqltext.Symbol && !strings.Contains(",.*+-/%=<>!~^&|", t.Text),
			t.Is("-") && tokens.Is(i+1, "-") && tokens[i+1].From == t.To(): // "--" followed by a space would begin a comment
			return Unexplainable("it has unusual syntax")
		}
	}
	if depth != 0 {
		return errMisread
	}
	return nil
}

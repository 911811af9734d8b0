package catalog

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// HasLibraries reports whether the server's release has libraries.
func HasLibraries(ctx context.Context, q table.Queryer) (bool, error) {
	found, err := table.Strings(ctx, q, "SELECT 1 FROM information_schema.tables WHERE table_schema = 'information_schema' AND table_name = 'LIBRARIES'")
	if err != nil {
		return false, fmt.Errorf("look for libraries: %w", err)
	}
	return len(found) > 0, nil
}

// exactLibrary corrects the output of SHOW CREATE LIBRARY, which is in UTF-8. The server prints the
// comment with backslash escapes in every SQL mode. It also puts the code between dollar quotes
// that end too early if the code ends with a dollar sign.
func (o Object) exactLibrary() (Object, error) {
	o.Client, o.Collation = "utf8mb4", "utf8mb4_0900_ai_ci"
	mode := o.Mode()
	lexer := sqltext.NewLexer(o.Text, sqltext.Mode{ANSIQuotes: mode.ANSIQuotes})
	e := sqltext.Editor{Text: o.Text}
	t := lexer.Next()
	for ; !t.Is("as"); t = lexer.Next() {
		if t.Kind == sqltext.End {
			return o, errSyntax
		}
		if t.Kind == sqltext.String {
			e.Replace(sqltext.Tokens{t}, mode.Text(t.Value()))
		}
	}
	if quoted, ok := strings.CutPrefix(o.Text[t.To():], " $"); ok { // binary code is printed in hexadecimal
		tag, rest, _ := strings.Cut(quoted, "$")
		code, ok := strings.CutSuffix(rest, "$"+tag+"$")
		if !ok {
			return o, errSyntax
		}
		e.ReplaceRange(t.To(), len(o.Text), " "+mode.Text(code))
	}
	o.Text = e.String()
	return o, nil
}

// LibraryClause returns the tokens of a routine's USING clause, which names its libraries, or nil.
func (o Object) LibraryClause() sqltext.Tokens {
	const printed = "\n    USING ("
	if (o.Kind != Function && o.Kind != Procedure) || !strings.Contains(o.Text, printed) {
		return nil
	}
	t := o.Tokens()
	at := t.Find(0, "using")
	if !t.Is(at-2, "language") || !t.Is(at+1, "(") {
		return nil
	}
	return t[at:t.SkipParentheses(at+1)]
}

// withRelativeLibraries removes the routine's own schema from the names of its libraries. The
// server prints it always, so a copy in another schema would use the libraries of the original.
func (o Object) withRelativeLibraries(ctx context.Context, q table.Queryer) (Object, error) {
	clause := o.LibraryClause()
	e := sqltext.Editor{Text: o.Text}
	for i, t := range clause {
		if !clause.Is(i+1, ".") {
			continue
		}
		// If the client's character set lacks the schema's name, the clause cannot have that name.
		own, err := Convert(ctx, q, o.Schema, o.Client)
		if err != nil && !errors.Is(err, ErrUnrepresentable) {
			return o, err
		}
		if err == nil && t.Value() == own {
			e.Remove(clause[i : i+2])
		}
	}
	o.Text = e.String()
	return o, nil
}

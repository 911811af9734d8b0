package catalog

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// ErrUnrepresentable means that a name or comment of an object contains characters that do not
// exist in the object's client character set.
var ErrUnrepresentable = errors.New("cannot represent")

var errSyntax = fmt.Errorf("%w: the definition has unexpected syntax", table.ErrInexact)

// program is the output of SHOW CREATE for a stored program, split into parts because it mixes two
// character sets. The server generates the head (CREATE, the definer and usually the name) and the
// characteristics (such as RETURNS and COMMENT) in UTF-8. The parameters and the body are in the
// character set in which the client sent them.
type program struct{ head, parameters, characteristics, body string }

// encodeProgram returns the whole text of a stored program in the client's character set.
func (o Object) encodeProgram(ctx context.Context, s table.Session) (string, error) {
	if !needsConversion(o.Text, o.Client) {
		return o.Text, nil
	}
	hasDictionary, err := table.Values[bool](ctx, s, "SELECT FALSE /*!80000 OR TRUE */")
	if err != nil {
		return "", err
	}
	p, ok := o.splitProgram(hasDictionary[0])
	if !ok {
		return "", errSyntax
	}
	head, err := Convert(ctx, s, p.head, o.Client)
	if err != nil {
		return "", err
	}
	characteristics, err := Convert(ctx, s, p.characteristics, o.Client)
	return head + p.parameters + characteristics + p.body, err
}

// routineCharacteristics matches the RETURNS clause and the indented lines that precede a body.
var routineCharacteristics = regexp.MustCompile(`^.*\n(?: {4}.*\n)*`)

// splitProgram splits the CREATE statement of a stored program into its head, parameters,
// characteristics and body, because the server prints these parts in different character sets. The
// parameter hasDictionary is false for MySQL 5.7, which has no data dictionary. MySQL 5.7 uses the
// client's character set for more parts than later versions do: for the head of a routine, and for
// all of a trigger except its definer.
func (o Object) splitProgram(hasDictionary bool) (p program, ok bool) {
	text, isRoutine := o.Text, o.Kind == Function || o.Kind == Procedure
	headMode, clientHead := o.Mode(), isRoutine && !hasDictionary
	if !clientHead {
		headMode.Encoding = sqltext.UTF8
	}
	tokens := sqltext.Tokenize(text, headMode) // the tokens are valid only for the head of the statement
	keyword := tokens.Find(0, string(o.Kind))
	if isRoutine {
		open := tokens.At(keyword + 2)
		if !open.Is("(") {
			return p, false
		}
		rest := text[open.From:]
		tokens = sqltext.Tokenize(rest, o.Mode())
		end := tokens.At(tokens.SkipParentheses(0) - 1).To()
		characteristics := routineCharacteristics.FindString(rest[end:])
		p = program{text[:open.From], rest[:end], characteristics, rest[end+len(characteristics):]}
		if clientHead {
			p.head, p.parameters = "", p.head+p.parameters
		}
		return p, characteristics != ""
	}
	body := keyword
	if o.Kind == Event {
		body = tokens.Find(keyword, "do")
	} else if hasDictionary {
		body = tokens.Find(keyword, "for")
	}
	if body < 0 {
		return p, false
	}
	return program{head: text[:tokens[body].From], body: text[tokens[body].From:]}, true
}

// nonASCII matches the parts of a statement that need character set conversion. The ASCII parts
// include all SQL syntax. They must not be converted, because conversion to sjis would turn a
// backslash into two bytes.
var nonASCII = regexp.MustCompile(`[^[:ascii:]]+`)

func needsConversion(text, charset string) bool {
	return !strings.HasPrefix(charset, "utf8") && nonASCII.MatchString(text)
}

// Convert uses the server to convert a name or a statement from UTF-8 to a client character set.
func Convert(ctx context.Context, q table.Queryer, text, charset string) (converted string, err error) {
	if !needsConversion(text, charset) {
		return text, nil
	}
	converted = nonASCII.ReplaceAllStringFunc(text, func(part string) string {
		var rows [][]string
		if err == nil {
			rows, err = table.Strings(ctx, q, fmt.Sprintf(
				"SELECT CAST(s AS BINARY), CONVERT(s USING utf8mb4) FROM (SELECT CONVERT(_utf8mb4 x'%x' USING %s) s) x", part, sqltext.Name(charset)))
		}
		if err != nil {
			return part
		}
		if rows[0][1] != part {
			err = fmt.Errorf("its character set %s %w %q", charset, ErrUnrepresentable, part)
		}
		return rows[0][0]
	})
	return converted, err
}

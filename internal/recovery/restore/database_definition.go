package restore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"

	"github.com/phxsql/phxsql/internal/mysql/sqltext"
)

// definition is the output of SHOW CREATE, which mixes two character sets. The server generates the
// head and the characteristics in UTF-8. The parameters and the body are as the client sent them.
type definition struct{ head, parameters, characteristics, body string }

// parseDefinition splits a definition and adapts it for the restore. Mode is that of the client.
func parseDefinition(kind objectKind, text string, mode sqltext.Mode, tables []*tableCopy) (definition, bool) {
	server := mode
	server.Encoding = sqltext.EncodingOf("utf8mb4")
	tokens := sqltext.Tokenize(text, server) // valid for the head only
	switch kind {
	case kindTrigger:
		return onStagedTable(text, tokens, tables)
	case kindEvent:
		return disabledEvent(text, tokens)
	case kindView:
		return definition{body: text}, true
	}
	return routine(text, tokens, mode)
}

// onStagedTable redirects CREATE TRIGGER to the staged table. RENAME TABLE later moves the trigger
// with the table.
func onStagedTable(text string, tokens sqltext.Tokens, tables []*tableCopy) (definition, bool) {
	subject := tokens.At(tokens.Find(0, "on") + 1)
	for _, t := range tables {
		if t.final.Name == subject.Value() {
			return definition{head: text[:subject.From] + t.staged.Name, body: text[subject.To():]}, true
		}
	}
	return definition{}, false
}

// disabledEvent replaces the status in CREATE EVENT, which follows ON COMPLETION [NOT] PRESERVE.
func disabledEvent(text string, tokens sqltext.Tokens) (definition, bool) {
	status := tokens.Find(0, "preserve") + 1
	next, body := tokens.Find(status, "comment", "do"), tokens.Find(status, "do")
	if !tokens.Is(status, "enable", "disable") || body < 0 {
		return definition{}, false
	}
	return definition{
		head: text[:tokens[status].From] + "DISABLE ", characteristics: text[tokens[next].From:tokens[body].From], body: text[tokens[body].From:],
	}, true
}

// routineCharacteristics matches the RETURNS clause and the indented lines that precede a body.
var routineCharacteristics = regexp.MustCompile(`^.*\n(?: {4}.*\n)*`)

func routine(text string, tokens sqltext.Tokens, mode sqltext.Mode) (definition, bool) {
	open := tokens.At(tokens.Find(0, "function", "procedure") + 2)
	if !open.Is("(") {
		return definition{}, false
	}
	rest := text[open.From:]
	tokens = sqltext.Tokenize(rest, mode)
	end := tokens.At(tokens.SkipParentheses(0) - 1).To()
	characteristics := routineCharacteristics.FindString(rest[end:])
	return definition{text[:open.From], rest[:end], characteristics, rest[end+len(characteristics):]}, characteristics != ""
}

// encode returns the whole statement in the client's character set.
func (d definition) encode(ctx context.Context, conn *sql.Conn, charset string) (string, error) {
	head, err := convert(ctx, conn, d.head, charset)
	if err != nil {
		return "", err
	}
	characteristics, err := convert(ctx, conn, d.characteristics, charset)
	return head + d.parameters + characteristics + d.body, err
}

var errUnrepresentable = errors.New("cannot represent")

// nonASCII matches the parts of a statement to convert. It excludes the SQL syntax, because sjis
// would convert a backslash to two bytes.
var nonASCII = regexp.MustCompile(`[^[:ascii:]]+`)

// convert converts UTF-8 text to a client character set, using the server.
func convert(ctx context.Context, conn *sql.Conn, text, charset string) (converted string, err error) {
	if charset == "utf8mb4" {
		return text, nil
	}
	converted = nonASCII.ReplaceAllStringFunc(text, func(part string) (result string) {
		if err != nil {
			return part
		}
		var back string
		query := fmt.Sprintf("SELECT CAST(s AS BINARY), CONVERT(s USING utf8mb4) FROM (SELECT CONVERT(_utf8mb4 x'%x' USING %s) s) x",
			part, sqltext.Name(charset))
		if err = conn.QueryRowContext(ctx, query).Scan(&result, &back); err == nil && back != part {
			err = fmt.Errorf("its character set %s %w %q", charset, errUnrepresentable, part)
		}
		return result
	})
	return converted, err
}

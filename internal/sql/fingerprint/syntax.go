package fingerprint

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// This file examines a text that an operator has copied from a listing, a log or a program. It does not
// parse SQL, because rules must be accepted while no server responds.

var errShortened = errors.New(`the statement is shortened with "…"; give its digest, its whole text, or its beginning followed by three dots`)

// guessMode decides whether the double quotes of a text enclose names or strings.
func guessMode(text string) (sqltext.Mode, error) {
	ansi := sqltext.Mode{ANSIQuotes: true}
	if quotesObject(syntax.ParseText(text, ansi)) {
		return ansi, nil
	}
	tokens := sqltext.Tokenize(text, sqltext.Mode{})
	depth, doubtful := 0, ""
	for i, t := range tokens {
		switch {
		case t.Is("("):
			depth++
		case t.Is(")"):
			depth--
		case t.Kind != sqltext.String || t.Text[0] != '"', tokens.Match(i-3, "prepare"):
		case tokens.Is(i-1, "."), tokens.Is(i+1, "."):
			return ansi, nil
		case tokens.Is(i-1, "select", "distinct", "from", "into", "where", "on", "by", "set", "having", "or", "not"),
			tokens.Is(i-1, "and") && !tokens.Is(i-3, "between"),
			tokens.Is(i-1, ",") && depth == 0,
			tokens.Is(i-1, "(") && !tokens.Is(i-2, "in", "values", "value", ","):
			doubtful = t.Text
		}
	}
	if doubtful != "" {
		return sqltext.Mode{}, fmt.Errorf("%.40s can be a name or a string; write names in backticks, and strings in single quotes", doubtful)
	}
	return sqltext.Mode{}, nil
}

// quotesObject reports whether a statement has the name of a table or a routine in double quotes.
func quotesObject(s *syntax.Statement) (quotes bool) {
	for t := range s.AllTables(syntax.AnyRole) {
		quotes = quotes || strings.HasPrefix(t.Text(), `"`)
	}
	for c := range s.AllCalls() {
		quotes = quotes || strings.HasPrefix(c.Text(), `"`)
	}
	return quotes
}

// verbs are the tokens with which a statement can begin.
var verbs = strings.Fields(`( alter analyze begin binlog cache call change check checksum clone commit create deallocate delete desc describe do drop
	explain flush get grant handler help import insert install kill load lock optimize prepare purge release rename repair replace reset resignal
	restart revoke rollback savepoint select set show shutdown signal start stop table truncate uninstall unlock update use values with xa`)

// parameter matches the parameter markers of client libraries, which a server never receives.
var parameter = regexp.MustCompile(`^(%(\(\w+\))?[sdfi]\b|:\w+|[$?]\d+\b|\$?\{\w*\})`)

// checkSyntax returns an error if no statement can have the tokens, or can begin with them if open is set.
func checkSyntax(tokens sqltext.Tokens, open bool) error {
	for tokens.Is(len(tokens)-1, ";") {
		tokens = tokens[:len(tokens)-1]
	}
	depth := 0
	for i, t := range tokens {
		if err := checkToken(tokens, i); err != nil {
			return err
		}
		if t.Is("(") {
			depth++
		} else if t.Is(")") {
			depth--
		}
	}
	last := len(tokens) - 1
	switch {
	case tokens.Is(0, "execute"):
		return errors.New("rules compare the text of a prepared statement, and not its name; give that text")
	case !tokens.Is(0, verbs...):
		return fmt.Errorf("no statement begins with %.40q", tokens.At(0).Text)
	case depth < 0, depth > 0 && !open:
		return errors.New("the parentheses of the statement are not balanced")
	case !open && !tokens.Is(last-1, ".", "@") && tokens.Is(last, unfinished...):
		return fmt.Errorf("no statement ends with %q; to match all statements that begin in this way, add three dots", tokens[last].Text)
	}
	return nil
}

// unfinished are tokens with which no statement ends.
var unfinished = strings.Fields("select from where and or not in like between by join into set values limit as is , . = < > + - / %")

func checkToken(tokens sqltext.Tokens, i int) error {
	t := tokens[i]
	switch {
	case t.Kind == sqltext.String, t.Kind == sqltext.Quoted:
		return nil
	case strings.Contains(t.Text, "…"):
		return errShortened
	case strings.ContainsAny(t.Text, "‘’“”\u00a0[]\\"):
		return fmt.Errorf("%.40q has a character that is not valid in SQL outside quotes", t.Text)
	case t.Is(".") && tokens.Is(i+1, "."):
		return errors.New("three dots may stand only at the end of the statement")
	case !strings.Contains("%:$?{", t.Text[:1]):
		return nil
	case t.Is("%", ":") && i > 0 && tokens[i-1].To() == t.From && (tokens[i-1].Kind != sqltext.Symbol || tokens.Is(i-1, ")")): // a%s, or a label
		return nil
	}
	adjacent := t.Text
	for j := i + 1; j < min(i+5, len(tokens)) && tokens[j].From == tokens[j-1].To(); j++ {
		adjacent += tokens[j].Text
	}
	if marker := parameter.FindString(adjacent); marker != "" {
		return fmt.Errorf("the server never receives the parameter marker %.40s; write ? or a value in its place", marker)
	}
	return nil
}

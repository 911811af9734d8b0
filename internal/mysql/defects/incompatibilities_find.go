package defects

import (
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

func nativePasswordAccounts(in *Inventory, _ Target) (names []string) {
	for _, a := range in.Accounts {
		if a.Plugin == RemovedPlugin {
			names = append(names, a.String())
		}
	}
	return names
}

func programsWithReservedWords(in *Inventory, t Target) (names []string) {
	for _, o := range in.Objects {
		if o.Kind == catalog.Table || o.Kind == catalog.View { // the server stores these with quoted names
			continue
		}
		for _, word := range reservedWords(withDynamicSQL(o.Tokens(), o.Mode()), sqltext.ParseVersion(in.Release), t.Release) {
			names = append(names, fmt.Sprintf("%v: %s", o.ID, word.Text))
		}
	}
	return names
}

// reservedWords returns the unquoted names that a release reserves, and an earlier version does not.
func reservedWords(s sqltext.Tokens, from int, release string) (words []sqltext.Token) {
	to := sqltext.ParseVersion(release)
	for _, word := range sqltext.NewlyReserved(s, from, to) {
		i := slices.Index(s, word)
		qualifies := s.Is(i+1, ".") && s.At(i+2).Kind == sqltext.Word && s.At(i+2).From == word.To()+1 // the server then expects no keyword
		if !qualifies && (!word.Is("sets") || to < 90700) {                                            // only 9.6 reserves SETS
			words = append(words, word)
		}
	}
	return words
}

// reservedNames returns the tables, views and columns whose names clients must begin to quote.
func reservedNames(in *Inventory, t Target) (names []string) {
	for _, o := range in.Objects {
		if o.Kind != catalog.Table && o.Kind != catalog.View {
			continue
		}
		var unquoted sqltext.Tokens
		for _, name := range o.Tokens() {
			if name.Kind == sqltext.Quoted {
				unquoted = append(unquoted, sqltext.Token{Kind: sqltext.Word, Text: name.Value()})
			}
		}
		for _, word := range reservedWords(unquoted, sqltext.ParseVersion(in.Release), t.Release) {
			names = append(names, fmt.Sprintf("%v: %s", o.ID, word.Text))
		}
	}
	return names
}

func programsWithIgnoredSubqueries(in *Inventory, _ Target) []string {
	return in.matching(matchIgnoredSubqueries)
}

// matching returns the parts of definitions that a search of statements finds.
func (in *Inventory) matching(match func(Statement) []Match) (names []string) {
	for _, o := range in.Objects {
		for _, m := range match(Statement{Tokens: withDynamicSQL(o.Tokens(), o.Mode())}) {
			names = append(names, fmt.Sprintf("%v: %s", o.ID, m.Part))
		}
	}
	return names
}

// hashCall is a call of MD5() or SHA1().
type hashCall struct {
	rest     sqltext.Tokens // what follows the call
	function string
	argument sqltext.Tokens
}

func hashCalls(s sqltext.Tokens) (calls []hashCall) {
	for i, t := range s {
		if t.Kind == sqltext.Quoted { // the server also accepts a built-in function's name in quotes
			t.Kind, t.Text = sqltext.Word, t.Value()
		}
		if t.Is("md5", "sha1", "sha") && s.Is(i+1, "(") && !namesObject(s, i) {
			end := max(i+2, min(s.SkipParentheses(i+1), len(s))-1)
			if end > i+4 && s.Is(end-2, "as") { // from 9.6 on, a view's definition gives the argument an alias
				end -= 2
			}
			calls = append(calls, hashCall{s.From(s.SkipParentheses(i + 1)), strings.ToUpper(t.Text), s[i+2 : end]})
		}
	}
	return calls
}

// namesObject reports whether the name before a parenthesis is that of a table, a view, an index or a stored program.
func namesObject(s sqltext.Tokens, i int) bool {
	return s.Is(i-1, ".", "table", "exists", "into", "references", "key", "index", "unique", "view", "function", "procedure", "call") ||
		(s.Is(i-1, "on") && s.Is(i-3, "index"))
}

func tablesWithHashes(in *Inventory, _ Target) []string { return in.matching(matchTableHashes) }

// tableDefinitions returns the CREATE TABLE, ALTER TABLE and CREATE INDEX statements in a text,
// without the query of CREATE TABLE ... SELECT. A stored program can contain them.
func tableDefinitions(s sqltext.Tokens) (definitions []sqltext.Tokens) {
	for i := range s {
		if !s.Is(i, "table", "index") || !s.Is(i-1, "create", "alter", "temporary", "unique") {
			continue
		}
		end := i
		for end < len(s) && !s.Is(end, ";", "select") {
			end++
		}
		definitions = append(definitions, s[i:end])
	}
	return definitions
}

// dynamicVerbs begin the literals that are taken for statements.
var dynamicVerbs = []string{"select", "with", "insert", "replace", "update", "delete", "create", "alter"}

// withDynamicSQL returns the tokens, followed by those of each literal that they may prepare: directly, or through a
// variable if it begins like a statement.
func withDynamicSQL(s sqltext.Tokens, mode sqltext.Mode) sqltext.Tokens {
	if !slices.ContainsFunc(s, func(t sqltext.Token) bool { return t.Is("prepare") }) {
		return s
	}
	all := slices.Clone(s)
	for i, t := range s {
		if t.Kind != sqltext.String {
			continue
		}
		inner := sqltext.Tokenize(";"+t.Value(), mode)
		assigned := s.Is(i-3, "@") || (s.Is(i-2, "concat") && s.Is(i-5, "@"))
		direct := s.Is(i-1, "from") && s.Is(i-3, "prepare")
		if direct || (assigned && inner.Is(1, dynamicVerbs...)) {
			all = append(all, inner...)
		}
	}
	return all
}

// hashesOfOtherTypes returns the views and programs that pass MD5() or SHA1() an argument that is
// not evidently a string. MySQL resolves the statements of a program only when it runs them, so
// no server can decide this beforehand.
func hashesOfOtherTypes(in *Inventory, _ Target) (names []string) {
	columns := nameTypes{}
	for _, o := range in.Objects {
		if o.Kind == catalog.Table {
			columns.add(o.Tokens())
		}
	}
	for _, o := range in.Objects {
		if o.Kind == catalog.Table {
			continue
		}
		s, variables := withDynamicSQL(o.Tokens(), o.Mode()), nameTypes{}
		variables.add(s)
		for _, call := range hashCalls(s) {
			if !isString(call.argument, columns, variables) {
				names = append(names, fmt.Sprintf("%v: %s(%.60s)", o.ID, call.function, call.argument.Join()))
			}
		}
	}
	return names
}

var (
	stringTypes = strings.Fields(`char varchar tinytext text mediumtext longtext binary varbinary tinyblob blob mediumblob longblob enum`)
	otherTypes  = strings.Fields(`tinyint smallint mediumint int integer bigint bit bool boolean decimal dec numeric fixed float double real
		date time datetime timestamp year json`)
	stringFunctions = strings.Fields(`concat concat_ws group_concat lower upper lcase ucase trim ltrim rtrim left right substr substring
		substring_index replace repeat lpad rpad hex unhex uuid md5 sha sha1 sha2 to_base64 random_bytes date_format json_unquote`)
)

// nameTypes records, for each lowercase name, whether all its declarations have a string type.
type nameTypes map[string]bool

// add records each name that a data type follows.
func (n nameTypes) add(s sqltext.Tokens) {
	for i, t := range s {
		isString := s.Is(i+1, stringTypes...)
		if !t.IsName() || (!isString && !s.Is(i+1, otherTypes...)) {
			continue
		}
		name := strings.ToLower(t.Value())
		soFar, declared := n[name]
		n[name] = isString && (soFar || !declared)
	}
}

// isString reports whether an expression certainly has a string type.
func isString(e sqltext.Tokens, columns, variables nameTypes) bool {
	last := len(e) - 1
	switch {
	case len(e) == 0:
		return false
	case e[last].Kind == sqltext.String: // a literal, with or without a character set
		return len(e) == 1 || (len(e) == 2 && strings.HasPrefix(e[0].Text, "_"))
	case e.Is(1, "(") && e.SkipParentheses(1) == len(e):
		return e.Is(0, stringFunctions...) || (e.Is(0, "cast", "convert") && convertsToString(e[2:last]))
	case !isQualifiedName(e):
		return false
	}
	name := strings.ToLower(e[last].Value())
	if isString, declared := variables[name]; declared && len(e) == 1 {
		return isString
	}
	return columns[name]
}

// convertsToString reports whether the arguments of CAST or CONVERT name a string type.
func convertsToString(arguments sqltext.Tokens) bool {
	for i := 0; i < len(arguments); i++ {
		switch {
		case arguments.Is(i, "("):
			i = arguments.SkipParentheses(i) - 1
		case arguments.Is(i, "using"):
			return true
		case arguments.Is(i, "as", ","):
			return arguments.Is(i+1, "char", "binary")
		}
	}
	return false
}

func isQualifiedName(e sqltext.Tokens) bool {
	for i, t := range e {
		if (i%2 == 0 && !t.IsName()) || (i%2 == 1 && !t.Is(".")) {
			return false
		}
	}
	return len(e)%2 == 1
}

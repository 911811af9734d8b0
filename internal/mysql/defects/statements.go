package defects

import (
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Statement is a client's statement that is valid in the release From, and is to run in the release To.
type Statement struct {
	Tokens   sqltext.Tokens
	Mode     sqltext.Mode
	From, To string
	// ColumnTypes, which may be nil, returns the data types of the columns that a name in the statement can mean.
	ColumnTypes func(name string) []string
}

// Match is a part of a statement that an entry of the table affects.
type Match struct {
	Defect
	// Part has names, but no values.
	Part string
	// Possible is set if the effect depends on types, data or settings that the text does not show.
	Possible bool
}

func (m Match) String() string { return fmt.Sprintf("%s (%s): %s", m.Name, m.Part, m.Summary) }

// Find returns what the entries that are new in the later release affect, also in literals that the statement
// prepares.
func (s Statement) Find() (matches []Match) {
	s.Tokens = withDynamicSQL(s.Tokens, s.Mode)
	for _, d := range Of(s.To) {
		if d.match == nil || d.Affects(s.From) {
			continue
		}
		for _, m := range d.match(s) {
			m.Defect = d
			matches = append(matches, m)
		}
	}
	return append(matches, s.findInArguments()...)
}

// findInArguments searches the literals of a CALL that begin like a statement, which the procedure may prepare.
func (s Statement) findInArguments() (matches []Match) {
	if !s.Tokens.Is(0, "call") {
		return nil
	}
	for _, t := range s.Tokens {
		argument := s
		argument.Tokens = sqltext.Tokenize(t.Value(), s.Mode)
		if t.Kind != sqltext.String || !argument.Tokens.Is(0, dynamicVerbs...) {
			continue
		}
		for _, m := range argument.Find() {
			m.Possible = true
			matches = append(matches, m)
		}
	}
	return matches
}

// Unappliable returns why a replica of the later release would fail to apply the statement, or would apply it with
// another effect. The statement must be one that the binary log records as text.
func (s Statement) Unappliable() (Match, bool) {
	t := s.Tokens
	if t.Is(1, "temporary") || t.Match(0, "drop", "table") { // the server omits the first, and quotes the names of the second
		return Match{}, false
	}
	for _, m := range s.Find() {
		if (m.stopsReplica && !m.Possible) || (m.stopsView && t.Is(t.Object(), "view")) {
			return m, true
		}
	}
	return Match{}, false
}

func matchRemovedPlugin(s Statement) []Match {
	for i, t := range s.Tokens {
		if s.Tokens.Is(i-2, "identified") && s.Tokens.Is(i-1, "with") && strings.EqualFold(t.Value(), RemovedPlugin) {
			return []Match{{Part: "IDENTIFIED WITH"}}
		}
	}
	return nil
}

func matchTableHashes(s Statement) (matches []Match) {
	for _, definition := range tableDefinitions(s.Tokens) {
		for _, call := range hashCalls(definition) {
			if !isNumber(call.argument) { // the length of an index prefix, for a column with the function's name
				matches = append(matches, Match{Part: call.function + "()"})
			}
		}
	}
	return matches
}

func isNumber(e sqltext.Tokens) bool {
	return len(e) == 1 && e[0].Kind == sqltext.Number && !strings.ContainsAny(e[0].Text, "xb")
}

func matchHashArguments(s Statement) (matches []Match) {
	calls := hashCalls(s.Tokens)
	if len(calls) == 0 || s.Tokens.Is(s.Tokens.Object(), "table", "index") {
		return nil
	}
	variables := nameTypes{}
	variables.add(s.Tokens)
	for _, call := range calls {
		e := call.argument
		var types []string
		if isQualifiedName(e) && s.ColumnTypes != nil {
			types = s.ColumnTypes(e[len(e)-1].Value())
		}
		if isString(e, nil, variables) || (len(types) > 0 && allIn(types, stringTypes)) {
			continue
		}
		certain := isNumber(e) || (len(types) > 0 && allIn(types, numberTypes))
		matches = append(matches, Match{Part: call.function + "()", Possible: !certain})
	}
	return matches
}

var numberTypes = strings.Fields("tinyint smallint mediumint int bigint decimal float double")

func allIn(names, set []string) bool {
	return !slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(set, name) })
}

func matchHashCollation(s Statement) (matches []Match) {
	for _, call := range hashCalls(s.Tokens) {
		if call.rest.Is(0, "collate") && !strings.HasPrefix(strings.ToLower(call.rest.At(1).Value()), "ascii") {
			matches = append(matches, Match{Part: call.function + "()"})
		}
	}
	return matches
}

// removedVariables are the system variables that MySQL 8.4 has, and 9.7 lacks.
var removedVariables = strings.Fields(`innodb_log_file_size innodb_log_files_in_group innodb_undo_tablespaces
	mysql_native_password_proxy_users replica_parallel_type slave_parallel_type temptable_use_mmap`)

func matchRemovedVariables(s Statement) (matches []Match) {
	for i, t := range s.Tokens {
		isVariable := s.Tokens.Is(i-1, "@@", "global", "persist") || (s.Tokens.Is(i-3, "@@") && s.Tokens.Is(i-1, "."))
		if isVariable && slices.Contains(removedVariables, strings.ToLower(t.Value())) {
			matches = append(matches, Match{Part: t.Value()})
		}
	}
	return matches
}

// matchReservedWords omits the words up to MySQL 8.4, some of which were keywords before they became reserved.
func matchReservedWords(s Statement) (matches []Match) {
	for _, word := range reservedWords(s.Tokens, max(sqltext.ParseVersion(s.From), 80400), s.To) {
		matches = append(matches, Match{Part: word.Text})
	}
	return matches
}

func matchInlineReferences(s Statement) []Match {
	for _, definition := range tableDefinitions(s.Tokens) {
		constraint := false
		for i, t := range definition {
			switch {
			case definition.Is(i-1, "."):
			case t.Is("foreign"):
				constraint = !definition.Is(i-1, "drop")
			case t.Is("references") && !constraint:
				return []Match{{Part: "REFERENCES"}}
			case t.Is("references"):
				constraint = false
			}
		}
	}
	return nil
}

func matchIgnoredSubqueries(s Statement) []Match {
	for _, t := range s.Tokens.Parts() {
		ignores := false
		for i := range t {
			ignores = ignores || (t.Is(i, "ignore") && t.Is(i-1, "insert", "update", "delete", "low_priority", "high_priority", "delayed", "quick"))
			if ignores && t.Match(i, "(", "select") && mayBeScalarOfManyRows(t, i) {
				return []Match{{Part: "IGNORE", Possible: true}}
			}
		}
	}
	return nil
}

// mayBeScalarOfManyRows examines the subquery whose parenthesis is at index i.
func mayBeScalarOfManyRows(t sqltext.Tokens, i int) bool {
	query := t[:min(t.SkipParentheses(i), len(t))].From(i + 1)
	aggregates := query.Is(1, "count", "min", "max", "sum", "avg") && query.Is(2, "(") && query.Find(0, "group", "over", "union") < 0
	limited := query.Is(len(query)-3, "limit") && query.At(len(query)-2).Text == "1"
	return !t.Is(i-1, "in", "exists", "any", "some", "all", "from", "join", "as", "union", ")") && !aggregates && !limited
}

func matchExplain(s Statement) []Match {
	if t := s.Tokens; t.Is(0, "explain", "describe", "desc") && t.Is(1, "select", "with", "table", "(", "insert", "replace", "update", "delete", "for") {
		return []Match{{Part: "EXPLAIN", Possible: true}} // the session may have chosen a format
	}
	return nil
}

package binlogserver

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// variableQuery is a client's query, parsed to find the variables for which clients must get the
// cluster's value instead of mysqld's value; see clusterVariables. The query can have several
// statements. Only those that may read such a variable are kept.
type variableQuery struct {
	text       string
	statements []sqltext.Tokens
	names      []string    // the clusterVariables that the statements may read
	earlier    []reference // the first statement's references to previousStatementResults, such as ROW_COUNT()
	refusal    *wire.Error // set if the query reads one of clusterVariables, but cannot be rewritten
}

// maxQueryTokens limits how many tokens of a query are kept in memory. Only the statements that read one
// of clusterVariables count.
const maxQueryTokens = 1 << 18

var (
	errTooLong = refusal(wire.CodeNotSupported, stateDenied,
		"phxsql: the statement is too long to read a variable that describes the cluster (hint: assign it to a user variable first)")
	errUncertain = refusal(wire.CodeNotSupported, stateDenied,
		"phxsql: the query reads a variable that describes the cluster, and its escapes depend on sql_mode or the character set "+
			"(hint: read the variable in a query of its own)")
)

// evaluatingVerbs are the first tokens of the statements in which a system variable can safely be
// replaced with its current value. These statements evaluate their expressions immediately, and
// their text is not written to the binary log.
var evaluatingVerbs = []string{"select", "with", "(", "values", "do", "set", "call", "insert", "replace", "update", "delete"}

func parseVariableQuery(script *sqltext.Script) variableQuery {
	q := variableQuery{text: script.Text}
	kept := 0
	for i := range script.Statements {
		recognized := &script.Statements[i]
		// To replace a variable, the node must first run its own statements in the session, and these would
		// clear the warnings that SHOW WARNINGS or GET DIAGNOSTICS is about to read.
		if i == 0 && readsDiagnostics(recognized) {
			return q
		}
		if !mayReadClusterVariable(recognized) {
			continue
		}
		s := recognized.Head(maxQueryTokens - kept)
		kept += len(s)
		if kept == maxQueryTokens {
			return variableQuery{refusal: errTooLong}
		}
		q.add(s)
	}
	if len(q.names) == 0 {
		return q
	}
	if slices.ContainsFunc(script.Statements, func(s sqltext.Statement) bool { return s.From <= q.lastOffset() && !s.Certain() }) {
		return variableQuery{refusal: errUncertain}
	}
	q.addEarlier(&script.Statements[0])
	return q
}

func (q *variableQuery) add(s sqltext.Tokens) {
	q.statements = append(q.statements, s)
	if _, filter, ok := cutShowVariables(s); ok {
		q.names = append(q.names, listedBy(filter)...)
		return
	}
	for _, r := range references(s) {
		q.names = append(q.names, r.name)
	}
}

// lastOffset returns the offset of the last statement that is rewritten.
func (q *variableQuery) lastOffset() int { return q.statements[len(q.statements)-1][0].From }

// addEarlier records the references of the query's first statement to the result of the previous command.
func (q *variableQuery) addEarlier(first *sqltext.Statement) {
	if !first.Verb.Is(evaluatingVerbs...) {
		return
	}
	if q.statements[0][0].From != first.Verb.From {
		s := first.Head(maxQueryTokens)
		if len(s) == maxQueryTokens { // an edit needs the end of the statement
			return
		}
		q.statements = slices.Insert(q.statements, 0, s)
	}
	q.earlier = earlierReferences(q.statements[0])
}

func readsDiagnostics(s *sqltext.Statement) bool {
	ahead := s.Rest
	return s.Verb.Is("get") || (s.Verb.Is("show") && ahead.Next().Is("warnings", "errors", "count"))
}

// mayReadClusterVariable reports whether a statement is SHOW VARIABLES, or evaluates a system variable with
// the name of one of clusterVariables. It keeps no tokens of a long statement.
func mayReadClusterVariable(s *sqltext.Statement) bool {
	if s.Verb.Is("show") {
		_, _, ok := cutShowVariables(s.Head(4))
		return ok
	}
	if !strings.Contains(s.Text(), "@@") || !s.Verb.Is(evaluatingVerbs...) {
		return false
	}
	const scoped = 3 // the distance of the name in @@GLOBAL.name
	distance := scoped
	for t := range s.All() {
		distance++
		if t.Is("@@") {
			distance = 0
		} else if distance <= scoped && t.IsName() && slices.Contains(clusterVariables, t.Lower()) {
			return true
		}
	}
	return false
}

// with returns the query's text, rewritten to read the cluster's values of variables such as
// @@gtid_purged. The given function supplies the SQL expression that replaces each variable. The
// rewritten query has the same result columns as the original.
func (q variableQuery) with(from source) string {
	e := sqltext.Editor{Text: q.text}
	earlier := q.earlier
	for _, s := range q.statements {
		if head, filter, ok := cutShowVariables(s); ok {
			editShow(&e, head, filter, from)
		} else {
			editReferences(&e, s, append(references(s), earlier...), from)
		}
		earlier = nil
	}
	return e.String()
}

// cutShowVariables splits SHOW [GLOBAL | SESSION | LOCAL] VARIABLES from its LIKE or WHERE clause.
func cutShowVariables(s sqltext.Tokens) (head, filter sqltext.Tokens, ok bool) {
	n := 1
	if s.Is(n, "global", "session", "local") {
		n++
	}
	if !s.Is(0, "show") || !s.Is(n, "variables") {
		return nil, nil, false
	}
	head, filter = s[:n+1], s[n+1:]
	return head, filter, len(filter) == 0 || filter.Is(0, "like", "where")
}

// listedBy returns those clusterVariables whose names might match the filter, which is the LIKE or
// WHERE clause of SHOW VARIABLES.
func listedBy(filter sqltext.Tokens) []string {
	return slices.DeleteFunc(slices.Clone(clusterVariables), func(name string) bool { return !sqltext.MayShowVariable(filter, name) })
}

// editShow rewrites SHOW VARIABLES so that it displays the cluster's values. The replacement
// queries the Performance Schema table on which SHOW VARIABLES is based, and substitutes those
// values.
func editShow(e *sqltext.Editor, head, filter sqltext.Tokens, from source) {
	cases := ""
	for _, name := range listedBy(filter) {
		if shown := from.shown(name); shown != "" {
			cases += " WHEN '" + name + "' THEN " + shown
		}
	}
	if cases == "" {
		return
	}
	table := "session_variables"
	if head.Is(1, "global") {
		table = "global_variables"
	}
	query := "SELECT * FROM (SELECT VARIABLE_NAME AS Variable_name, CASE VARIABLE_NAME" + cases +
		" ELSE VARIABLE_VALUE END AS Value FROM performance_schema." + table + ") " + table
	if filter.Is(0, "like") {
		query += " WHERE Variable_name"
	}
	e.Replace(head, query)
}

// reference is an expression in a client's query that the node replaces with a value. It is either
// a variable with a cluster-wide value, such as @@gtid_purged (see clusterVariables), or a result
// of the previous statement, such as ROW_COUNT() (see previousStatementResults).
type reference struct {
	tokens sqltext.Tokens
	name   string
}

// references finds the expressions @@name and @@GLOBAL.name that must return the cluster's value;
// see clusterVariables. If the statement also calls CONNECTION_ID(), the result omits
// readerVariables such as server_uuid, so these keep mysqld's own values. Such a client needs the
// identity of the mysqld that assigned the connection ID, for example to check that a later KILL
// reaches the same server.
func references(s sqltext.Tokens) (list []reference) {
	local := slices.ContainsFunc(s, func(t sqltext.Token) bool { return t.Is("connection_id") })
	for i := range s {
		if !s.Is(i, "@@") {
			continue
		}
		at := max(i+1, s.Skip(i, "@@", "global", "."))
		name := s.At(at).Lower()
		if s.At(at).IsName() && slices.Contains(clusterVariables, name) && !s.Is(at+1, ".") && !(local && isForReaders(name)) {
			list = append(list, reference{s[i : at+1], name})
		}
	}
	if s.Is(0, "set") { // the target of an assignment is not read
		for _, assignment := range s[1:].Split(",") {
			list = slices.DeleteFunc(list, func(r reference) bool { return r.tokens[0].From == assignment.At(0).From })
		}
	}
	return list
}

// earlierReferences finds the expressions in a statement that refer to the result of the session's
// previous statement, such as ROW_COUNT(); see previousStatementResults.
func earlierReferences(s sqltext.Tokens) (list []reference) {
	for i := range s {
		name, end := s[i].Lower()+"()", i+3
		switch {
		case s.Is(i, "@@"):
			at := max(i+1, s.Skip(i, "@@", "session", "."), s.Skip(i, "@@", "local", "."))
			name, end = "@@"+s.At(at).Lower(), at+1
		case s[i].Kind != sqltext.Word || !s.Match(i+1, "(", ")") || s.Is(i-1, "."):
			continue
		}
		if slices.Contains(previousStatementResults, name) {
			list = append(list, reference{s[i:end], name})
		}
	}
	return list
}

// maxAlias is the maximum length of a column alias in a result set. maxInnerAlias is the maximum
// length in a derived table. Both are limits of mysqld.
const maxAlias, maxInnerAlias = 255, 64

// editReferences replaces the listed expressions, such as @@server_id, in a statement. If a result
// column has no alias, MySQL uses the text of its expression as the column name. To keep that name,
// each edited column gets its original text as an alias.
func editReferences(e *sqltext.Editor, s sqltext.Tokens, list []reference, from source) {
	var edited []int
	for _, r := range list {
		if expression := from.typed(r.name); expression != "" {
			e.Replace(r.tokens, expression)
			edited = append(edited, r.tokens[0].From)
		}
	}
	slices.Sort(edited)
	for i := range s {
		if !s.Match(i, "select") {
			continue
		}
		limit := maxAlias
		if s.Is(i-1, "(") {
			limit = maxInnerAlias
		}
		for _, item := range selectItems(s[i:]) {
			if !lacksAlias(item) {
				continue
			}
			last := item[len(item)-1]
			begin, end := item[0].From, last.To()
			if at, _ := slices.BinarySearch(edited, begin); end-begin <= limit && at < len(edited) && edited[at] < end {
				e.InsertAfter(last, "AS "+sqltext.Name(e.Text[begin:end]))
			}
		}
	}
}

// selectItems splits the select list at the start of s into its items. Each item is an expression
// with its alias, if it has one.
func selectItems(s sqltext.Tokens) []sqltext.Tokens {
	if end := s.Find(1, "from", "into", "where", "group", "having", "window", "order", "limit",
		"union", "except", "intersect", "for", "lock", "on", ")"); end >= 0 {
		s = s[:end]
	}
	for s = s[1:]; s.Is(0, "all", "distinct", "high_priority", "straight_join") || (s.At(0).Kind == sqltext.Word && strings.HasPrefix(s[0].Lower(), "sql_")); {
		s = s[1:]
	}
	return s.Split(",")
}

// lacksAlias reports whether an item of a select list certainly has no alias.
func lacksAlias(item sqltext.Tokens) bool {
	if len(item) < 2 {
		return false
	}
	switch last, before := item[len(item)-1], item[len(item)-2]; last.Kind {
	case sqltext.Symbol, sqltext.Number:
		return true
	default:
		return last.Is("null", "true", "false") || (before.Kind == sqltext.Symbol && !before.Is(")", "?", "}"))
	}
}

package binlogserver

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// clusterVariables are the system variables for which the queries of clients are edited to return the
// cluster's value. In mysqld, they describe its own binary log, and max_connections includes the
// node's reserved connections.
var clusterVariables = []string{"gtid_purged", "log_replica_updates", "log_slave_updates", "max_connections", "server_id", "server_uuid"}

// earlierResults are the expressions that return something about the previous statement. If the
// node runs its own statements before a query, it must first read them on behalf of that query.
var earlierResults = []string{"row_count()", "found_rows()", "@@warning_count", "@@error_count"}

// values holds values as text, by their name in clusterVariables or earlierResults.
type values map[string]string

// valuesFor returns the values that a query needs. Only an account that may read the log gets the
// cluster's server ID and UUID. Other accounts have no position to keep, and can still tell the
// members apart. The parameter binds is true if the caller runs another statement before the query.
func (s *Server) valuesFor(run query, q variableQuery, binds bool) (values, error) {
	v, identifies := values{}, q.asks("server_id") || q.asks("server_uuid")
	if len(q.earlier) > 0 && (identifies || binds) {
		rows, err := run("SELECT CAST(" + strings.Join(earlierResults, " AS BINARY), CAST(") + " AS BINARY) LIMIT 1")
		if err != nil {
			return nil, err
		}
		if len(rows) != 1 || len(rows[0]) != len(earlierResults) {
			return nil, errors.New("query the results of the previous statement: unexpected result")
		}
		for i, name := range earlierResults {
			v[name] = string(rows[0][i])
		}
	}
	if q.asks("gtid_purged") {
		v["gtid_purged"] = s.o.Journal.Binlog().Purged.String()
	}
	if q.asks("max_connections") && s.o.MaxConnections != nil {
		v["max_connections"] = fmt.Sprint(s.o.MaxConnections())
	}
	if identifies {
		err := run.mayRead()
		switch refused, ok := errors.AsType[*wire.Error](err); {
		case err == nil:
			v["server_id"], v["server_uuid"] = fmt.Sprint(s.o.ServerID), s.o.ServerUUID().String()
		case !ok || refused.Code != codeDenied:
			return nil, err
		}
	}
	return v, nil
}

// literal returns a value as a string literal, or "" if there is no value.
func (v values) literal(name string) string {
	if text, ok := v[name]; ok {
		return "_utf8mb4" + sqltext.Text(text)
	}
	return ""
}

// variables lets mysqld execute a query about clusterVariables, with the cluster's values in place of
// its own.
func (s *Server) variables(x Session, text string) error {
	q := parseVariableQuery(text)
	v, err := s.valuesFor(queryOf(x), q, false)
	if err == nil {
		x.Forward(q.with(func(name, _ string) string { return v.literal(name) }))
	}
	return err
}

// Substitute returns the text to prepare in place of a query about clusterVariables, or "" for any other
// text. The substitute reads the values from user variables, which Bind sets.
func (s *Server) Substitute(text []byte) string {
	if !mayBeStatement(text) {
		return ""
	}
	q := parseVariableQuery(string(text))
	if len(q.names) == 0 {
		return ""
	}
	return q.with(func(name, own string) string {
		if strings.HasPrefix(name, "@@") { // in a prepared statement, MySQL does not count the previous statement's conditions
			return ""
		}
		return "IFNULL(CONVERT(" + userVariable(name) + " USING ascii), CONVERT(" + own + " USING ascii))" // ASCII is comparable in any collation
	})
}

// Bind sets the user variables for one execution of the substitute of a text.
func (s *Server) Bind(text string, run func(sql string) (rows [][][]byte, err error)) error {
	q := parseVariableQuery(text)
	v, err := s.valuesFor(run, q, true)
	if err != nil {
		return err
	}
	var assignments []string
	for _, name := range slices.Concat(clusterVariables, earlierResults) {
		if literal := v.literal(name); literal != "" || q.asks(name) && !isAlwaysOn(name) {
			assignments = append(assignments, userVariable(name)+" = "+cmp.Or(literal, "NULL"))
		}
	}
	if len(assignments) > 0 {
		_, err = run("SET " + strings.Join(assignments, ", "))
	}
	return err
}

func userVariable(name string) string { return "@phxsql_" + strings.Trim(name, "@()") }

// source returns a string expression for one of clusterVariables or earlierResults, or "" if mysqld's
// own value applies. The parameter own is an expression for mysqld's value.
type source func(name, own string) string

// typed returns the expression that replaces a reference, or "" to keep the reference.
func (from source) typed(name string) string {
	if isAlwaysOn(name) {
		return "(1)"
	}
	own := name
	if slices.Contains(clusterVariables, name) {
		own = "@@GLOBAL." + name
	}
	switch text := from(name, own); {
	case text == "":
		return ""
	case name == "gtid_purged", name == "server_uuid":
		return "(" + text + ")"
	case strings.HasSuffix(name, "()"):
		return "CAST(" + text + " AS SIGNED)"
	default:
		return "CAST(" + text + " AS UNSIGNED)"
	}
}

// shown returns the expression for the value in SHOW VARIABLES, or "" to keep the value.
func (from source) shown(name string) string {
	if isAlwaysOn(name) {
		return "_utf8mb4'ON'"
	}
	return from(name, "VARIABLE_VALUE")
}

func isAlwaysOn(name string) bool { return strings.HasSuffix(name, "_updates") }

// mayQueryVariables reports whether a text that begins with the given prefix may query any of
// clusterVariables.
func mayQueryVariables(prefix string) bool {
	const shortest = 256 // a shorter prefix is the whole text; see proxy.InterceptPrefix
	if len(prefix) >= shortest {
		s := sqltext.Head(prefix, sqltext.Mode{}, maxTokens)
		if _, _, shows := cutShowVariables(s); shows || s.Is(0, "select") && s.Find(1, "@@") >= 0 {
			return true
		}
	}
	return len(parseVariableQuery(prefix).names) > 0
}

// variableQuery holds the SELECT and SHOW statements at the beginning of a text.
type variableQuery struct {
	text       string
	statements []sqltext.Tokens
	names      []string    // those of clusterVariables that the statements may return
	earlier    []reference // the references of the first statement to earlierResults
}

// maxQueryTokens limits the memory for a query. Tokens beyond the limit are not edited.
const maxQueryTokens = 1 << 14

// incomplete follows the known tokens of a statement that has more.
var incomplete = sqltext.Token{Kind: sqltext.End}

func parseVariableQuery(text string) variableQuery {
	q := variableQuery{text: text}
	tokens := sqltext.Head(text, sqltext.Mode{}, maxQueryTokens)
	if len(tokens) == maxQueryTokens {
		tokens = append(tokens, incomplete)
	}
	for _, s := range tokens.Split(";") {
		if !s.Is(0, "select", "show") || s.Is(0, "show") && s.Is(1, "warnings", "errors", "count") { // the node's own statements would clear the warnings
			break
		}
		// The session's sql_mode and character set are unknown here. They determine where a token
		// with a backslash or a multibyte character ends, so nothing after such a token is edited.
		unclear := slices.IndexFunc(s, func(t sqltext.Token) bool {
			return strings.ContainsFunc(t.Text, func(r rune) bool { return r == '\\' || r >= 0x80 })
		})
		if _, filter, ok := cutShowVariables(s); ok {
			q.statements, q.names = append(q.statements, s), append(q.names, listedBy(filter)...)
		} else if s.Is(0, "select") {
			if unclear >= 0 {
				s = append(s[:unclear:unclear], incomplete)
			}
			if q.statements = append(q.statements, s); s[0].From == tokens[0].From {
				q.earlier = earlierReferences(s)
			}
			for _, r := range references(s) {
				q.names = append(q.names, r.name)
			}
		}
		if unclear >= 0 {
			break
		}
	}
	return q
}

func (q variableQuery) asks(name string) bool { return slices.Contains(q.names, name) }

// with returns the text of a query that has the same columns, but takes its values from a source.
func (q variableQuery) with(from source) string {
	e := sqltext.Editor{Text: q.text}
	earlier := q.earlier
	for _, s := range q.statements {
		if head, filter, ok := cutShowVariables(s); ok {
			editShow(&e, head, filter, from)
		} else {
			editSelect(&e, s, append(references(s), earlier...), from)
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

// likeToGlob converts a LIKE pattern to a pattern for path.Match that matches at least as much.
var likeToGlob = strings.NewReplacer(`\`, "", "%", "*", "_", "?")

// listedBy returns those of clusterVariables that may pass the filter of SHOW VARIABLES.
func listedBy(filter sqltext.Tokens) []string {
	return slices.DeleteFunc(slices.Clone(clusterVariables), func(name string) bool {
		return len(filter) > 0 && !slices.ContainsFunc(filter, func(t sqltext.Token) bool {
			if t.Kind != sqltext.String {
				return !t.Is("like", "where", "variable_name", "=", "in", "or", "(", ",", ")")
			}
			matches, err := path.Match(likeToGlob.Replace(t.Lower()), name)
			return matches || err != nil
		})
	})
}

// editShow replaces SHOW VARIABLES with a query of the Performance Schema table from which mysqld
// answers that statement.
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

// reference is an expression that reads one of clusterVariables or earlierResults.
type reference struct {
	tokens sqltext.Tokens
	name   string
}

// references returns each @@name and @@GLOBAL.name for one of clusterVariables. A connection ID is used
// together with the identity of the mysqld that has assigned it, for example to guard a KILL. So
// beside CONNECTION_ID(), server_id and server_uuid do not count.
func references(s sqltext.Tokens) (list []reference) {
	local := slices.ContainsFunc(s, func(t sqltext.Token) bool { return t.Is("connection_id") })
	for i := range s {
		if !s.Is(i, "@@") {
			continue
		}
		at := max(i+1, s.Skip(i, "@@", "global", "."))
		name := s.At(at).Lower()
		if s.At(at).IsName() && slices.Contains(clusterVariables, name) && !s.Is(at+1, ".") && !(local && strings.HasPrefix(name, "server_")) {
			list = append(list, reference{s[i : at+1], name})
		}
	}
	return list
}

// earlierReferences returns the references to earlierResults.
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
		if slices.Contains(earlierResults, name) {
			list = append(list, reference{s[i:end], name})
		}
	}
	return list
}

// maxAlias is the length of the longest column name that mysqld accepts.
const maxAlias = 255

// editSelect replaces the references in a SELECT statement. A column without an alias is named
// after its expression, so each edited column gets its original name as an alias.
func editSelect(e *sqltext.Editor, s sqltext.Tokens, list []reference, from source) {
	var edited []int
	for _, r := range list {
		if expression := from.typed(r.name); expression != "" {
			e.Replace(r.tokens, expression)
			edited = append(edited, r.tokens[0].From)
		}
	}
	for _, item := range selectItems(s) {
		if !lacksAlias(item) {
			continue
		}
		last := item[len(item)-1]
		begin, end := item[0].From, last.To()
		if end-begin <= maxAlias && slices.ContainsFunc(edited, func(at int) bool { return at >= begin && at < end }) {
			e.InsertAfter(last, "AS "+sqltext.Name(e.Text[begin:end]))
		}
	}
}

// selectItems returns the expressions of a select list, each with its alias.
func selectItems(s sqltext.Tokens) []sqltext.Tokens {
	if end := s.Find(1, "from", "into", "where", "group", "having", "order", "limit", "union", "except", "intersect", "for", "lock"); end >= 0 {
		s = s[:end]
	}
	for s = s[1:]; s.Is(0, "all", "distinct", "high_priority", "straight_join") || s.At(0).Kind == sqltext.Word && strings.HasPrefix(s[0].Lower(), "sql_"); {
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
	case sqltext.End:
		return false
	case sqltext.Symbol, sqltext.Number:
		return true
	default:
		return last.Is("null", "true", "false") || before.Kind == sqltext.Symbol && !before.Is(")", "?", "}")
	}
}

package binlogserver

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// logVariables are the system variables that describe the binary log. The values in mysqld describe
// its own log, so the queries of clients are edited to return those of the cluster's log.
var logVariables = []string{"gtid_purged", "log_replica_updates", "log_slave_updates", "server_id", "server_uuid"}

// value is the value of a system variable.
type value struct {
	expression string // replaces @@name
	shown      string // as SHOW VARIABLES displays it
}

func textValue(text string) value { return value{"(_utf8mb4" + sqltext.Text(text) + ")", text} }

// variables lets mysqld execute a query about logVariables, with the cluster's values in place of
// its own. Only an account that may read the log gets the cluster's server ID and UUID. Other
// accounts have no position to keep, and can still tell the members apart.
func (s *Server) variables(x Session, text string) error {
	q := parseVariableQuery(text)
	on := value{"(1)", "ON"}
	values := map[string]value{"log_replica_updates": on, "log_slave_updates": on}
	if q.asks("gtid_purged") {
		values["gtid_purged"] = textValue(s.o.Journal.Binlog().Purged.String())
	}
	if q.asks("server_id") || q.asks("server_uuid") {
		err := mayRead(x)
		switch refused, ok := errors.AsType[*wire.Error](err); {
		case err == nil:
			values["server_id"] = value{fmt.Sprintf("CAST(%d AS UNSIGNED)", s.o.ServerID), fmt.Sprint(s.o.ServerID)}
			values["server_uuid"] = textValue(s.o.ServerUUID().String())
		case !ok || refused.Code != codeDenied:
			return err
		}
	}
	x.Forward(q.with(values))
	return nil
}

// mayQueryVariables reports whether a text that begins with the given prefix may query any of
// logVariables.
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
	names      []string // those of logVariables that the statements may return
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
		if !s.Is(0, "select", "show") {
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
			q.statements = append(q.statements, s)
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

// with returns the text of a query that has the same columns, but the given values.
func (q variableQuery) with(values map[string]value) string {
	e := sqltext.Editor{Text: q.text}
	for _, s := range q.statements {
		if head, filter, ok := cutShowVariables(s); ok {
			editShow(&e, head, filter, values)
		} else {
			editSelect(&e, s, values)
		}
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

// listedBy returns those of logVariables that may pass the filter of SHOW VARIABLES.
func listedBy(filter sqltext.Tokens) []string {
	return slices.DeleteFunc(slices.Clone(logVariables), func(name string) bool {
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
func editShow(e *sqltext.Editor, head, filter sqltext.Tokens, values map[string]value) {
	cases := ""
	for _, name := range listedBy(filter) {
		if v, ok := values[name]; ok {
			cases += " WHEN '" + name + "' THEN " + textValue(v.shown).expression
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

// reference is @@name or @@GLOBAL.name for one of logVariables.
type reference struct {
	tokens sqltext.Tokens
	name   string
}

// references returns the references in a statement, or in a part of it. A connection ID is used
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
		if s.At(at).IsName() && slices.Contains(logVariables, name) && !s.Is(at+1, ".") && !(local && strings.HasPrefix(name, "server_")) {
			list = append(list, reference{s[i : at+1], name})
		}
	}
	return list
}

// maxAlias is the length of the longest column name that mysqld accepts.
const maxAlias = 255

// editSelect replaces the references in a SELECT statement. A column without an alias is named
// after its expression, so each edited column gets its original name as an alias.
func editSelect(e *sqltext.Editor, s sqltext.Tokens, values map[string]value) {
	var edited []int
	for _, r := range references(s) {
		if v, ok := values[r.name]; ok {
			e.Replace(r.tokens, v.expression)
			edited = append(edited, r.tokens[0].From)
		}
	}
	for _, item := range selectItems(s) {
		if !lacksAlias(item) {
			continue
		}
		last := item[len(item)-1]
		from, to := item[0].From, last.To()
		if to-from <= maxAlias && slices.ContainsFunc(edited, func(at int) bool { return at >= from && at < to }) {
			e.InsertAfter(last, "AS "+sqltext.Name(e.Text[from:to]))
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

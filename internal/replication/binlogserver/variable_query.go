package binlogserver

import (
	"bytes"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/charset"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
)

// mayUseVariables is a fast check for whether a text may read a system variable that must show the
// cluster's value, such as gtid_purged; see clusterVariables. It does not copy the text.
func mayUseVariables(text []byte) bool {
	begins := func(text []byte, word string) bool {
		return len(text) >= len(word) && bytes.EqualFold(text[:len(word)], []byte(word))
	}
	const space = " \t\n\v\f\r"
	for _, rest, found := bytes.Cut(text, []byte("@@")); found; _, rest, found = bytes.Cut(rest, []byte("@@")) {
		if begins(rest, "global") {
			rest = rest[len("global"):]
		}
		rest = bytes.TrimLeft(rest, space+".`")
		if slices.ContainsFunc(clusterVariables, func(name string) bool { return begins(rest, name) }) {
			return true
		}
	}
	for _, rest, found := bytes.Cut(text, []byte(";")); found; _, rest, found = bytes.Cut(rest, []byte(";")) {
		if begins(bytes.TrimLeft(rest, space), "show") {
			return true
		}
	}
	return beginsWithShow(text)
}

// variableQuery is a client's query, parsed to find the variables for which clients must get the
// cluster's value instead of mysqld's value; see clusterVariables. The query can have several
// statements. Only those that may read such a variable are kept.
type variableQuery struct {
	text       string
	statements []sqltext.Tokens
	names      []string    // the clusterVariables that the statements may read
	earlier    []reference // the first statement's references to previousStatementResults, such as ROW_COUNT()
	tooLong    bool        // the query reads one of clusterVariables after its first maxQueryTokens tokens
}

// maxQueryTokens limits how many tokens of a query are kept in memory. A longer query is refused if
// the part beyond the limit reads a variable that must show the cluster's value, such as
// @@gtid_purged.
const maxQueryTokens = 1 << 18

// incomplete is a marker token. It is appended to a statement of which only the beginning was
// tokenized.
var incomplete = sqltext.Token{Kind: sqltext.End}

// evaluatingVerbs are the first tokens of the statements in which a system variable can safely be
// replaced with its current value. These statements evaluate their expressions immediately, and
// their text is not written to the binary log.
var evaluatingVerbs = []string{"select", "with", "(", "values", "do", "set", "call", "insert", "replace", "update", "delete"}

func parseVariableQuery(text string) variableQuery {
	q := variableQuery{text: text}
	mode, certain := syntaxOf(text)
	l := sqltext.NewLexer(text[:certain], mode)
	tokens := l.Take(maxQueryTokens)
	if len(tokens) == maxQueryTokens || certain < len(text) {
		tokens = append(tokens, incomplete)
	}
	// Do not rewrite SHOW WARNINGS, GET DIAGNOSTICS and similar statements. To replace a variable,
	// the node must first run its own statements in the session, and these would clear the
	// warnings.
	if tokens.Is(0, "get") || (tokens.Is(0, "show") && tokens.Is(1, "warnings", "errors", "count")) {
		return q
	}
	for i, s := range tokens.Split(";") {
		if s.DefinesProgram() { // stop here, because the text after a semicolon can belong to the program's body
			return q
		}
		if _, filter, ok := cutShowVariables(s); ok {
			q.statements, q.names = append(q.statements, s), append(q.names, listedBy(filter)...)
		} else if s.Is(0, evaluatingVerbs...) {
			q.statements = append(q.statements, s)
			if i == 0 {
				q.earlier = earlierReferences(s)
			}
			for _, r := range references(s) {
				q.names = append(q.names, r.name)
			}
		}
	}
	for t := l.Next(); t.Kind != sqltext.End && !q.tooLong; t = l.Next() {
		ahead := l
		if t.Is("@@") {
			q.tooLong = len(references(append(sqltext.Tokens{t}, ahead.Take(4)...))) > 0
		}
	}
	return q
}

// syntaxOf chooses a lexer mode for a text whose sql_mode and character set are unknown. These
// settings can change where a token ends: for example, '\' is a complete string only with
// NO_BACKSLASH_ESCAPES. syntaxOf considers all modes in which the text can be valid. It returns one
// of them, and the length of the prefix that all of them tokenize identically. For most texts, that
// prefix is the whole text.
func syntaxOf(text string) (mode sqltext.Mode, certain int) {
	modes := []sqltext.Mode{{}}
	if strings.Contains(text, `\`) {
		modes = append(modes, sqltext.Mode{NoBackslashEscapes: true}, sqltext.Mode{ANSIQuotes: true})
	}
	if strings.ContainsAny(text, "\\`") && !charset.IsASCII(text) {
		for _, m := range slices.Clone(modes) {
			for _, m.Encoding = range []sqltext.Encoding{sqltext.GBK, sqltext.Big5, sqltext.ShiftJIS} {
				modes = append(modes, m)
			}
		}
	}
	if modes = slices.DeleteFunc(modes, func(m sqltext.Mode) bool { return !mayBeValid(text, m) }); len(modes) == 0 {
		return mode, 0
	}
	certain = len(text)
	for _, other := range modes[1:] {
		a, b := sqltext.NewLexer(text, modes[0]), sqltext.NewLexer(text, other)
		for t, u := a.Next(), b.Next(); min(t.From, u.From) < certain; t, u = a.Next(), b.Next() {
			if t.From != u.From || t.To() != u.To() {
				certain = min(t.From, u.From)
			}
		}
	}
	return modes[0], certain
}

// mayBeValid reports whether a text can be valid SQL in the given mode. It returns false if the
// text ends inside quotes or a comment, or has a backslash outside quotes.
func mayBeValid(text string, mode sqltext.Mode) bool {
	l := sqltext.NewLexer(text, mode)
	for t := l.Next(); t.Kind != sqltext.End; t = l.Next() {
		if t.Is(`\`) {
			return false
		}
	}
	return !l.Unterminated()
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
	case sqltext.End:
		return false
	case sqltext.Symbol, sqltext.Number:
		return true
	default:
		return last.Is("null", "true", "false") || (before.Kind == sqltext.Symbol && !before.Is(")", "?", "}"))
	}
}

package statement

import (
	"cmp"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/proxy/placement"
	"github.com/phxsql/phxsql/internal/sql/builtin"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Read describes a portable query: one that changes nothing, and whose result depends only on
// replicated data and on the session's settings. Any server with the same data can run such a
// query. The exception is a query that uses a stored function, or a view whose own query is not
// portable; see NeedsMaster.
type Read struct {
	// Names are the query's words, identifiers and function calls.
	Names []Name
	// SkipsRows is set if FOUND_ROWS() can differ from the number of rows in the result.
	SkipsRows bool
	// TopLevel is set if the query has a modifier that a subquery must not have; see AsSubquery.
	TopLevel bool
}

// ReadOf analyzes one statement. Unless the statement is a portable query (see Read) that reads a
// table or a view, it returns nil and the reason. Unlike Analyze, it uses an allowlist: a call of a function that it
// does not know makes the query nonportable.
func ReadOf(text string, mode sqltext.Mode) (*Read, placement.Reason) {
	lexer := sqltext.NewLexer(text, mode)
	if ahead := lexer; !ahead.Next().Is("select", "with", "table", "(") {
		return nil, placement.NoTable
	}
	if hasServerHint(text) {
		return nil, placement.Variable
	}
	r, why := scanRead(lexer)
	if why != "" {
		return nil, why
	}
	return &r, ""
}

// AsSubquery rewrites a portable query as a subquery, with constants in place of its parameters.
// The subquery only serves to open the query's tables inside another statement, and is not meant to
// be evaluated.
func AsSubquery(text string, mode sqltext.Mode) string {
	lexer := sqltext.NewLexer(text, mode)
	var out []byte
	from := 0
	for t := lexer.Next(); t.Kind != sqltext.End; t = lexer.Next() {
		if t.Is("?", ";") {
			out, from = append(append(out, text[from:t.From]...), ' '), t.To()
		}
		if t.Is("?") {
			out = append(out, "1 "...)
		}
	}
	return "(" + string(out) + text[from:] + "\n)" // the text can end with a comment
}

// hasServerHint reports whether a text may have an optimizer hint that affects more than the query
// plan: SET_VAR or RESOURCE_GROUP.
func hasServerHint(text string) bool {
	_, hints, _ := strings.Cut(text, "/*+")
	hints = strings.ToLower(hints)
	return strings.Contains(hints, "set_var") || strings.Contains(hints, "resource_group")
}

// scanRead examines the remaining tokens of a query or of a view's definition. It returns a reason
// unless any server with the same data can run the query (see Read), and the query reads a table or a view.
func scanRead(lexer sqltext.Lexer) (r Read, why placement.Reason) {
	var second, previous sqltext.Token // the two tokens before the current one
	var sources, common []Name         // the names that appear where a table is expected, and the names of common table expressions
	t := lexer.Next()
	advance := func() {
		second, previous = previous, t
		t = lexer.Next()
	}
	for ; t.Kind != sqltext.End; advance() {
		switch {
		case t.Is("@", "@@"):
			return r, placement.Variable
		case previous.Is(";"):
			return r, placement.Protocol
		case previous.Is("for") && t.Is("share"), t.Is("update", "delete", "into", "lock") && !previous.Is("."):
			return r, placement.Locking
		case t.Is("(") && previous.IsName() && second.Is("with", "recursive"): // a list of columns
			common = append(common, NameOf(previous.Value()))
		case t.Is(")") && second.Is("unix_timestamp"): // without an argument, it reads the clock
			return r, placement.Function
		case t.Is("(") && previous.IsName():
			if previous.Is("as") && second.IsName() {
				common = append(common, NameOf(second.Value()))
			}
			if !isPortableCall(previous, second.Is("."), lexer.Mode.Version) {
				return r, placement.Function
			}
			r.Names = appendName(r.Names, CallName(false, previous.Text))
		case t.IsName():
			name := NameOf(t.Value())
			if slices.Contains(systemSchemas[:], name) {
				return r, placement.SystemTable
			}
			if traitsOf(t, previous.Is("."), lexer.Mode.Version).Has(builtin.Bare) {
				return r, placement.Function
			}
			r.TopLevel = r.TopLevel || t.Is(topLevelWords...)
			r.Names = appendName(r.Names, name)
			if ahead := lexer; previous.Is("from", "join", "table") && !t.Is("dual", "lateral") && !ahead.Next().Is("(") {
				sources = appendName(sources, name)
			}
		}
		r.SkipsRows = r.SkipsRows || t.Is("offset", "union", "except", "intersect", "sql_calc_found_rows") || (t.Is(",") && second.Is("limit"))
	}
	switch {
	case lexer.Unterminated():
		return r, placement.Error
	case !slices.ContainsFunc(sources, func(n Name) bool { return !slices.Contains(common, n) }):
		return r, placement.NoTable
	}
	return r, ""
}

// systemSchemas show the state of one server, or hold tables that are not replicated.
var systemSchemas = [...]Name{NameOf("information_schema"), NameOf("performance_schema"), NameOf("mysql"), NameOf("sys")}

// IsSystemSchema reports whether the tables of a schema can differ between servers.
func IsSystemSchema(schema string) bool { return slices.Contains(systemSchemas[:], NameOf(schema)) }

// topLevelWords are the modifiers that only the outermost query can have.
var topLevelWords = []string{"sql_calc_found_rows", "sql_no_cache", "sql_buffer_result", "high_priority"}

// traitsOf returns the traits of the function that a token names. A quoted name, or one with a
// schema, can refer to a stored function, and is therefore unknown.
func traitsOf(name sqltext.Token, qualified bool, version int) builtin.Traits {
	if name.Kind != sqltext.Word || qualified {
		return builtin.Unknown
	}
	return builtin.Lookup(name.Text, version)
}

// isPortableCall reports whether a portable query can call a function. RAND is allowed, because its
// results are arbitrary on any server. The caller must check that UNIX_TIMESTAMP has an argument.
func isPortableCall(name sqltext.Token, qualified bool, version int) bool {
	return traitsOf(name, qualified, version).PureExcept(builtin.ReadsSettings) || (!qualified && name.Is("rand", "unix_timestamp"))
}

// viewQuery returns a lexer for the tokens of a view's definition after the first head tokens. The
// mode has no version if the server has printed the definition. It then quotes the names of stored
// functions, so every other function is built in.
func viewQuery(text string, mode sqltext.Mode, head int) sqltext.Lexer {
	mode.Version = cmp.Or(mode.Version, builtin.Newest)
	lexer := sqltext.NewLexer(text, mode)
	lexer.Take(head)
	return lexer
}

// portabilityOf examines the definition of a view or a stored function, to determine whether a
// query that uses it can run on a follower. If not, the result includes NeedsMaster. The result for
// a view always includes HidesTables, because a query does not name the tables that it reads
// through a view. The parameter head is the number of tokens up to the end of the view's or
// function's name.
func portabilityOf(view bool, text string, mode sqltext.Mode, head int) Effects {
	if !view {
		return NeedsMaster
	}
	if _, why := scanRead(viewQuery(text, mode, head)); why != "" && why != placement.NoTable {
		return HidesTables | NeedsMaster
	}
	return HidesTables
}

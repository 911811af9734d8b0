package statement

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/builtin"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// This file decides what another connection may do with a client's statement, for the rehearsal of an upgrade.

// Repetition describes a query or a DML statement that is to be repeated on another connection.
type Repetition struct {
	// Effects can hold Varies, MustNotRun and MustNotExplain. Why is the reason for the most restrictive one.
	Effects Effects
	Why     string
	// Names are the identifiers and function calls, any of which may refer to a view or a stored function.
	Names []Name
	// OtherCalls are the calls of functions that may have side effects. Exports is set for INTO OUTFILE and INTO DUMPFILE.
	OtherCalls []Name
	Exports    bool
}

// Restrict adds some of the three effects.
func (r *Repetition) Restrict(effect Effects, why string) {
	if effect > r.Effects {
		r.Why = why
	}
	r.Effects |= effect
}

// RepetitionOf analyzes one query or DML statement. Like ReadOf, it uses an allowlist of functions. The lexer
// returns the tokens after the first one.
func RepetitionOf(first sqltext.Token, lexer sqltext.Lexer, schema string) Repetition {
	var r Repetition
	r.noteSchema(schema)
	inserts := first.Is("insert", "replace")
	inTarget := inserts // the tokens up to the table of an INSERT, which a list of columns can follow
	second, previous := sqltext.Token{}, first
	for t := lexer.Next(); t.Kind != sqltext.End && !t.Is(";"); t = lexer.Next() {
		switch {
		case t.Is("(") && !inTarget && mayBeName(previous) && !second.Is("as"):
			r.noteCall(previous, second.Is("."), lexer)
		case t.Is("@") && previous.Is("into"):
			r.Restrict(MustNotRun, "it has an INTO clause")
		case t.Is("@"):
			r.Restrict(Varies, "it uses a user variable")
		case t.Is("@@"):
			r.Restrict(Varies, "it reads a system variable")
		case t.Is(".") && mayBeName(previous):
			r.noteSchema(previous.Value())
		case previous.Is(".", "@", "@@"):
		case t.Is("into") && !inTarget && !peek(lexer).Is("@"):
			r.Exports = true
			r.Restrict(MustNotExplain, "it has an INTO clause")
		case previous.Is("for") && t.Is("update", "share"), previous.Is("lock") && t.Is("in"):
			r.Restrict(MustNotRun, "it locks rows")
		case t.Is("current_user"):
			r.Restrict(Varies, "it calls CURRENT_USER()")
		}
		if mayBeName(t) {
			r.Names = appendName(r.Names, NameOf(t.Value()))
		}
		inTarget = inTarget && !t.Is("(", "select", "set", "values", "table")
		second, previous = previous, t
	}
	return r
}

func peek(lexer sqltext.Lexer) sqltext.Token { return lexer.Next() }

// mayBeName reports whether a token is an identifier, or would be one with ANSI_QUOTES.
func mayBeName(t sqltext.Token) bool {
	return t.IsName() || (t.Kind == sqltext.String && t.Text[0] == '"')
}

func (r *Repetition) noteSchema(schema string) {
	switch {
	case strings.EqualFold(schema, "sys"):
		r.Restrict(MustNotExplain, "the views of the sys schema call stored functions")
	case IsSystemSchema(schema):
		r.Restrict(Varies, "it reads a system schema")
	}
}

// noteCall examines a name that a parenthesis follows. The lexer returns the tokens after that parenthesis.
func (r *Repetition) noteCall(name sqltext.Token, qualified bool, lexer sqltext.Lexer) {
	call := CallName(false, name.Value())
	r.Names = appendName(r.Names, call)
	traits := traitsOf(name, qualified, lexer.Mode.Version)
	switch {
	case traits == builtin.Unknown && !qualified && namesCommonTable(lexer):
	case traits.Has(builtin.Unknown | builtin.Locks | builtin.Waits | builtin.ReadsFiles):
		r.OtherCalls = append(r.OtherCalls, call)
		r.Restrict(MustNotExplain, "it calls a function that may have side effects")
	case traits.Has(builtin.Delays), name.Is(privateCalls...):
		r.Restrict(MustNotExplain, "it calls a function that may have side effects")
	case name.Is("group_concat"):
		if !closeParenthesis(&lexer) {
			r.Restrict(Varies, "it calls GROUP_CONCAT() without ORDER BY")
		}
	case !traits.PureExcept(repeatedInputs), traits.Has(builtin.Ordered) && !traits.Has(builtin.Window):
		r.Restrict(Varies, "it calls "+strings.ToUpper(name.Text)+"()")
	}
}

// closeParenthesis advances to the end of the current parenthesis, and reports whether it has an ORDER BY clause.
func closeParenthesis(lexer *sqltext.Lexer) (ordered bool) {
	for depth := 1; depth > 0; {
		switch t := lexer.Next(); {
		case t.Kind == sqltext.End:
			return false
		case t.Is("("):
			depth++
		case t.Is(")"):
			depth--
		case t.Is("order") && depth == 1:
			ordered = true
		}
	}
	return ordered
}

// namesCommonTable reports whether the current parenthesis lists the columns of a common table expression.
func namesCommonTable(lexer sqltext.Lexer) bool {
	t := lexer.Next()
	for t.IsName() || t.Is(",") {
		t = lexer.Next()
	}
	return t.Is(")") && lexer.Next().Is("as") && lexer.Next().Is("(")
}

// repeatedInputs are the inputs of functions that a repetition takes from the client's session.
const repeatedInputs = builtin.ReadsSettings | builtin.ReadsClock | builtin.ReadsSchema

// privateCalls change nothing, but only the client's own session should repeat them.
var privateCalls = []string{"aes_encrypt", "aes_decrypt", "is_used_lock", "is_free_lock"}

// clockNames has the Name of each function that reads the time at which its statement began.
var clockNames = func() map[Name]bool {
	names := map[Name]bool{}
	for name, traits := range builtin.All() {
		if traits.Has(builtin.ReadsClock) {
			names[NameOf(name)] = true
		}
	}
	return names
}()

// ReadsClock reports whether a query with the given words may read the time at which it began.
func ReadsClock(words []Name) bool {
	return slices.ContainsFunc(words, func(n Name) bool { return clockNames[n] })
}

// repetitionOfProgram returns the effects of a view or a stored function on the repetition of a statement that
// uses it. The parameters are as for portabilityOf.
func repetitionOfProgram(view bool, text string, mode sqltext.Mode, head int) Effects {
	if !view {
		return MustNotExplain
	}
	return RepetitionOf(sqltext.Token{}, viewQuery(text, mode, head), "").Effects
}

// RepeatedSettings are the system variables, apart from the character sets, that a repetition takes from the
// client's session. They affect results, errors or plans, and need no privilege. Variables that control
// transactions and time limits are left to the connection that repeats the statement.
var RepeatedSettings = strings.Fields(`sql_mode time_zone lc_time_names default_week_format div_precision_increment
	group_concat_max_len max_sort_length cte_max_recursion_depth windowing_use_high_precision optimizer_switch
	optimizer_search_depth optimizer_prune_level eq_range_index_dive_limit range_optimizer_max_mem_size
	sort_buffer_size join_buffer_size tmp_table_size max_heap_table_size explain_format`)

var charsetSettings = []string{"names", "character_set_client", "character_set_connection", "character_set_results", "collation_connection"}

// Setting is an assignment of a SET statement to a character set, or to one of RepeatedSettings.
type Setting struct {
	// Name is the variable, or "names" for SET NAMES and SET CHARACTER SET.
	Name string
	// Text is the assignment. It is empty if its value may be different on another connection.
	Text string
	// Relative is set if the result depends on the earlier value of a variable.
	Relative bool
}

// noteSetting records an assignment to a session variable, if a repetition needs it.
func (s *Statement) noteSetting(name string, assignment sqltext.Tokens) {
	if !slices.Contains(RepeatedSettings, name) && !slices.Contains(charsetSettings, name) {
		return
	}
	setting := Setting{Name: strings.Clone(name), Text: strings.Clone(assignment.Join()), Relative: name == "optimizer_switch"}
	for i, t := range assignment {
		setting.Relative = setting.Relative || (i > 0 && t.Is("@@"))
		calls := t.Is("(") && mayBeName(assignment.At(i-1)) && !assignment.Is(i-1, "concat", "concat_ws", "replace", "select")
		if calls || t.Is("@", "?", "from", "table") {
			setting.Text = ""
		}
	}
	s.Settings = append(s.Settings, setting)
}

package statement

import (
	"slices"
	"strings"
	"unicode"

	"github.com/phxsql/phxsql/internal/sql/builtin"
	"github.com/phxsql/phxsql/internal/sql/charset"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

const (
	// maxTokens limits the number of tokens that are stored for one statement; the tokens of
	// queries and DML are not stored. maxStatements limits the number of statements in a text.
	// Beyond either limit, the rest of the text is not analyzed, and is assumed to have all
	// possible effects.
	maxTokens     = 1 << 17
	maxStatements = 1 << 14
)

// Analyze analyzes an SQL text and stores the result in the receiver, whose memory it reuses. The
// parameter multi says whether the server accepts several statements in one text. If a statement
// cannot be tokenized with certainty, Analyze describes that statement and all later statements as
// one Compound statement.
func (a *Analysis) Analyze(text string, mode sqltext.Mode, multi bool) {
	*a = Analysis{Statements: a.Statements[:0], Names: a.Names[:0]}
	s := scanner{lexer: sqltext.NewLexer(text, mode), names: a.Names}
	var (
		produced      Effects
		certain       int  // length in bytes of the statements analyzed so far
		syntaxChanged bool // an earlier statement may have changed how text is tokenized
	)
	for s.advance(); s.token.Kind != sqltext.End; s.advance() {
		s.statement(multi)
		end := s.token.To()
		if s.unsure = s.unsure || len(a.Statements) == maxStatements || (syntaxChanged && tokensUncertain(text[certain:end], mode)); s.unsure {
			break
		}
		a.Statements = append(a.Statements, s.current)
		a.Effects |= s.current.Effects &^ produced
		produced |= s.current.Kind.produces()
		certain, syntaxChanged = end, syntaxChanged || (multi && s.current.changesSyntax())
	}
	a.Names = s.names
	if s.unsure || (syntaxChanged && tokensUncertain(text[certain:], mode)) {
		rest := Statement{Kind: Compound}
		rest.Effects, a.Names = assumeAll(text[certain:], a.Names)
		a.Statements = append(a.Statements, rest)
		a.Effects |= rest.Effects &^ produced
	}
	if a.Kind() != Select {
		a.Names = withTriggers(a.Names)
	}
}

// assumeAll returns the possible effects of a text that cannot be tokenized with certainty. It also
// appends the text's words to the given slice.
//
// The text is assumed to change all session state. However, a read of a value such as FOUND_ROWS()
// is assumed only if the text contains the corresponding keyword. If the text contains EXECUTE, the
// result includes ReadsPrepared, and the caller must add the effects of the prepared statements.
func assumeAll(text string, names []Name) (Effects, []Name) {
	effects := All &^ (ReadsInsertID | ReadsFoundRows | ReadsRowCount | ReadsDiagnostics | ReadsPrepared | TestsNull)
	separates := func(r rune) bool {
		return r >= 0x80 || (r != '_' && r != '$' && !unicode.IsLetter(r) && !unicode.IsDigit(r))
	}
	var prepares, drops bool
	for word := range strings.FieldsFuncSeq(text, separates) {
		names = appendName(names, NameOf(word))
		// Strip leading digits, because a keyword can directly follow the number in a version
		// comment, as in /*!80000ROW_COUNT() */.
		switch word = strings.ToLower(strings.TrimLeft(word, "0123456789")); word {
		case "is", "isnull":
			effects |= TestsNull
		case "row_count":
			effects |= ReadsRowCount
		case "found_rows":
			effects |= ReadsFoundRows
		case "warnings", "errors", "diagnostics":
			effects |= ReadsDiagnostics
		case "deallocate", "drop":
			drops = true
		case "prepare":
			prepares = true
			if drops {
				effects |= ReadsPrepared
			}
		case "execute":
			effects |= ReadsPrepared
			if prepares {
				effects |= All
			}
		case ReadPolicyVariable:
			effects |= SetsReadPolicy
		default:
			effects |= variableReads(word)
		}
		if slices.Contains(interruptibleFunctions, word) {
			names = appendName(names, InterruptibleCall)
		}
	}
	if !charset.IsASCII(text) {
		names = append(names, nonASCII)
	}
	return effects, names
}

// DependsOnSyntax reports whether sql_mode or the character set can change how a text is split into
// tokens.
func DependsOnSyntax(text string) bool {
	return strings.ContainsAny(text, `\"`) || !charset.IsASCII(text)
}

// tokensUncertain reports whether sql_mode or the character set can change how a text is split into
// tokens. Unlike DependsOnSyntax, it ignores quotes and backslashes in comments. The text must
// begin at a statement boundary.
func tokensUncertain(text string, mode sqltext.Mode) bool {
	if !charset.IsASCII(text) {
		return true
	}
	lexer := sqltext.NewLexer(text, mode)
	for t := lexer.Next(); t.Kind != sqltext.End; t = lexer.Next() {
		if DependsOnSyntax(t.Text) {
			return true
		}
	}
	return false
}

// produces returns the values, such as ROW_COUNT(), that a successful statement of this kind sets
// for the next statement to read.
func (k Kind) produces() Effects {
	switch k {
	case GetDiagnostics:
		return 0
	case ShowWarnings, Diagnostics:
		return ReadsRowCount
	case Select:
		return ReadsRowCount | ReadsDiagnostics | ReadsFoundRows
	}
	return ReadsRowCount | ReadsDiagnostics
}

func (s *Statement) changesSyntax() bool {
	return s.Kind == Execute || slices.Contains(s.Variables, "sql_mode") || slices.Contains(s.Variables, "character_set_client")
}

// scanner finds the effects of expressions. It needs no statement grammar, because expressions have
// the same syntax in all statements.
type scanner struct {
	lexer           sqltext.Lexer
	previous, token sqltext.Token
	current         Statement
	names           []Name
	outputs         bool // the statement can assign each user variable that it names, as CALL can
	into            bool // the last user variable was in an INTO list
	locks           int  // number of calls of locking functions, such as GET_LOCK
	variableEnd     int  // the offset after the last user variable
	unsure          bool
}

func (s *scanner) advance() { s.previous, s.token = s.token, s.lexer.Next() }

func (s *scanner) atEnd() bool { return s.token.Kind == sqltext.End || s.token.Text == ";" }

// statement consumes one statement, up to its semicolon.
func (s *scanner) statement(multi bool) {
	first := s.token
	rest := s.lexer
	names := len(s.names)
	s.current = Statement{Kind: kindOf(first), Effects: ReadsData}
	s.outputs = first.Is("call", "execute", "load", "get")
	s.current.Loads = s.outputs && first.Is("load")
	s.into = false
	s.locks = 0
	count := 0
	depth := 0
	inTables := s.current.Kind == Update
	for ; !s.atEnd(); s.advance() {
		s.inspect()
		count++
		switch t := &s.token; {
		case !inTables:
		case t.Is(",", "join", "straight_join"):
			s.current.Joins, inTables = true, false
		case t.Is("("):
			depth++
		case t.Is(")"):
			depth--
		case depth == 0 && t.Is("set", "where", "order", "select"):
			inTables = false
		}
	}
	const shortQuery = 5 // the number of tokens in SELECT @@GLOBAL.x
	if s.current.Kind != Other && s.locks == 0 && count > shortQuery {
		return
	}
	if s.unsure = s.unsure || count > maxTokens; s.unsure {
		return
	}
	tokens := append(make(sqltext.Tokens, 0, count), first)
	for len(tokens) < count {
		tokens = append(tokens, rest.Next())
	}
	if tokens.DefinesProgram() {
		s.definition(tokens, multi, names == 0)
		s.current.Tokens = tokens
		return
	}
	if first.Is("create", "alter", "rename", "xa", "grant", "revoke") {
		s.current.Tokens = tokens
	}
	if s.locks > 0 {
		s.current.describeLocks(tokens, s.locks)
	}
	s.current.describe(tokens)
}

// definition consumes a statement that defines a stored program, such as CREATE PROCEDURE. Defining
// a program does not execute its body. However, the scanner cannot tell whether a semicolon is
// inside the body or ends the whole definition. To be safe, it assumes that any text after the
// first semicolon is executed.
func (s *scanner) definition(head sqltext.Tokens, multi, first bool) {
	body := s.lexer
	s.current = Statement{Effects: ReadsData}
	if next := s.lexer; multi && next.Next().Kind != sqltext.End {
		p := scanBody(body, head)
		s.current.Kind = Compound
		s.current.Effects = p.Effects | ReadsData | SetsInsertID
		s.names = append(s.names, p.Uses...)
	} else if first {
		s.names = s.names[:0]
	}
	for s.token.Kind != sqltext.End {
		s.advance()
	}
}

// kindOf classifies a statement by its first token, where that is sufficient.
func kindOf(first sqltext.Token) Kind {
	switch {
	case first.Is("select", "(", "do", "table", "values"):
		return Select
	case first.Is("insert", "replace", "load"):
		return Insert
	case first.Is("update", "delete", "with"):
		return Update
	case first.Is("call"):
		return Call
	}
	return Other
}

// variableTables are the Performance Schema tables through which a query can read gtid_executed.
var variableTables = [...]Name{NameOf("global_variables"), NameOf("session_variables"), NameOf("log_status")}

var wordIs, wordIsNull = NameOf("is"), NameOf("isnull")

// inspect records the names and effects of the current token.
func (s *scanner) inspect() {
	switch t := &s.token; {
	case t.IsName():
		name := NameOf(t.Value())
		if name == wordSys && s.isAlias() {
			name = otherSys
		}
		s.names = appendName(s.names, name)
		// Mark a non-ASCII word as uncertain in a single-byte character set. Some of these
		// character sets treat a byte above 0x7f as white space, so the word may really be several
		// words.
		s.unsure = s.unsure || (name == nonASCII && t.Kind == sqltext.Word && s.lexer.Mode.Encoding == sqltext.OtherASCII)
		if slices.Contains(variableTables[:], name) {
			s.current.Effects |= ReadsGTIDs
		}
		if (name == wordIs && s.previous.To() != s.variableEnd) || name == wordIsNull {
			s.current.Effects |= TestsNull
		}
		if t.Is("call") {
			ahead := s.lexer
			procedure := ahead.Take(3)
			s.names = appendName(s.names, callClass(true, nameAt(procedure, 0) != nonASCII))
			s.current.describeCall(procedure)
		}
	case t.Text == "(" && s.previous.IsName():
		s.names = appendName(s.names, callClass(false, charset.IsASCII(s.previous.Text)))
		s.function()
	case t.Text == "@":
		s.userVariable()
	case t.Text == "@@":
		s.systemVariable()
	}
}

// isAlias reports whether the current identifier is certainly an alias or a column.
func (s *scanner) isAlias() bool {
	next := peek(s.lexer)
	return !next.Is(".", "(") && (s.previous.Is("as", "select", "where", "and", "or", "by") || next.Is("=", "from"))
}

func (s *scanner) function() {
	name, ahead := sqltext.Token{Kind: sqltext.Word, Text: s.previous.Value()}, s.lexer
	if name.Is(interruptibleFunctions...) {
		s.names = appendName(s.names, InterruptibleCall)
	}
	e := &s.current.Effects
	switch {
	case name.Is("last_insert_id"):
		if ahead.Next().Is(")") {
			*e |= ReadsInsertID
		} else {
			*e |= SetsInsertID
		}
	case name.Is("row_count"):
		*e |= ReadsRowCount
	case name.Is("wait_for_executed_gtid_set"):
		*e |= WaitsForGTIDs
	case name.Is("found_rows"):
		*e |= ReadsFoundRows
	case builtin.Lookup(name.Text, builtin.Newest).Has(builtin.Locks), name.Is("service_get_read_locks", "service_get_write_locks"):
		*e |= TakesLocks
		s.locks++
	}
}

func (s *scanner) userVariable() {
	ahead := s.lexer
	name := ahead.Next()
	s.variableEnd = name.To()
	s.into = s.previous.Is("into") || (s.into && s.previous.Is(","))
	if s.outputs || s.into || ahead.Next().Is(":=") {
		s.current.assign(Assignment{Name: name.Lower()})
	}
}

func (s *scanner) systemVariable() {
	ahead := s.lexer
	name := ahead.Next()
	if ahead.Next().Is(".") {
		name = ahead.Next()
	}
	s.current.Effects |= variableReads(name.Lower())
}

// variableReads returns the effects of reading a system variable.
func variableReads(name string) Effects {
	switch name {
	case "last_insert_id", "identity":
		return ReadsInsertID
	case "warning_count", "error_count":
		return ReadsDiagnostics
	case "gtid_executed", "gtid_purged":
		return ReadsGTIDs
	}
	return 0
}

func (s *Statement) assign(a Assignment) {
	switch {
	case !IsComparable(a.Name):
		s.Effects |= SetsUserVariables
		return
	case a.Name == ReadPolicyVariable:
		s.Effects |= SetsReadPolicy
	}
	s.Assigned = append(s.Assigned, a)
}

// IsComparable reports whether the proxy can compare the name of a user variable as the server does, which ignores
// accents and trailing spaces.
func IsComparable(name string) bool { return charset.IsASCII(name) && !strings.HasSuffix(name, " ") }

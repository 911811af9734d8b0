package sqltext

import (
	"iter"
	"slices"
	"strings"
)

// Script is a text that has been split into its statements; see rewrite.Recognize.
type Script struct {
	Text string
	// Statements omits empty statements.
	Statements []Statement
	// Truncated is set if the text has too many statements. Statements then holds only the first ones.
	Truncated bool
}

// Only returns the statement of a script that has exactly one, and otherwise nil.
func (s *Script) Only() *Statement {
	if len(s.Statements) != 1 {
		return nil
	}
	return &s.Statements[0]
}

// Parts returns the tokens between the semicolons of all statements. Only the definition of a stored
// program has several parts.
func (s *Script) Parts() (parts []Tokens) {
	for i := range s.Statements {
		parts = append(parts, s.Statements[i].Tokens().Parts()...)
	}
	return parts
}

// Parts splits the tokens of one statement at the semicolons in the body of a stored program.
func (s Tokens) Parts() []Tokens {
	return slices.DeleteFunc(s.Split(";"), func(part Tokens) bool { return len(part) == 0 })
}

// Doubts is the set of a statement's lexical settings that may differ from its Mode.
type Doubts uint8

// The settings that can be in doubt.
const (
	DoubtQuotes   Doubts = 1 << iota // ANSI_QUOTES
	DoubtEscapes                     // NO_BACKSLASH_ESCAPES
	DoubtEncoding                    // character_set_client
)

// Statement is one statement of a Script. The definition of a stored program is one statement, whatever
// its body contains.
type Statement struct {
	// Verb is the first token.
	Verb Token
	// From and To are offsets in the script's text. They include comments, but no final semicolon.
	From, To int
	// Rest returns the tokens after Verb. It has the mode in which the server reads the statement.
	Rest   Lexer
	Doubts Doubts
	// Outline is reserved for syntax.Of, which keeps its result here.
	Outline any
}

// Text returns the statement's text.
func (s *Statement) Text() string { return s.Rest.text[s.From:s.To] }

// Mode returns the mode in which the server reads the statement.
func (s *Statement) Mode() Mode { return s.Rest.Mode }

// All returns the statement's tokens one by one. Their offsets refer to the script's text.
func (s *Statement) All() iter.Seq[Token] {
	return func(yield func(Token) bool) {
		rest := s.Rest
		for t := s.Verb; t.Kind != End && t.From < s.To; t = rest.Next() {
			if !yield(t) {
				return
			}
		}
	}
}

// Head returns at most n tokens from the beginning of the statement.
func (s *Statement) Head(n int) (tokens Tokens) {
	for t := range s.All() {
		if len(tokens) == n {
			break
		}
		tokens = tokens.add(t)
	}
	return tokens
}

// Tokens returns all tokens of the statement.
func (s *Statement) Tokens() Tokens { return s.Head(s.To - s.From) }

// Certain reports whether the statement has the same tokens with all values of the settings in doubt.
// Otherwise its end, and with it every later statement, is uncertain too.
func (s *Statement) Certain() bool {
	text := s.Text()
	for i := 1; s.Doubts&DoubtEncoding != 0 && i < len(text); i++ {
		if text[i-1] >= 0x80 && strings.IndexByte("\\`@", text[i]) >= 0 { // the second byte of a character in gbk, for example
			return false
		}
	}
	mode := s.Mode()
	quotes, escapes := mode, mode
	quotes.ANSIQuotes = !mode.ANSIQuotes
	escapes.NoBackslashEscapes = !mode.NoBackslashEscapes
	switch {
	case s.Doubts&DoubtQuotes != 0 && strings.Contains(text, `\"`) && s.readsDifferently(quotes):
		return false
	case s.Doubts&DoubtEscapes != 0 && strings.Contains(text, `\`) && s.readsDifferently(escapes):
		return false
	}
	return true
}

// readsDifferently reports whether the statement has other tokens in another mode, and may be valid there.
// It cannot be valid if it ends inside quotes, or has a backslash outside of them.
func (s *Statement) readsDifferently(mode Mode) bool {
	own, other := s.Rest, s.Rest
	other.Mode = mode
	differs := false
	for t := other.Next(); t.Kind != End && (t.Text != ";" || (!differs && t.From < s.To)); t = other.Next() {
		if t.Is(`\`) {
			return false
		}
		differs = differs || own.Next().To() != t.To()
	}
	return differs && !other.Unterminated()
}

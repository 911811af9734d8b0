// Package logtext prepares the statements of clients for logs: it classifies them, and removes their
// passwords and values.
package logtext

import "github.com/phxsql/phxsql/internal/sql/sqltext"

// Class says what a statement can change.
type Class uint8

// The classes.
const (
	Other   Class = iota // queries, and statements that concern only the session or the server
	Write                // statements that change rows, and CALL
	DDL                  // definitions and maintenance of tables and other objects
	Account              // accounts, roles and privileges
	Unknown              // EXECUTE, whose text does not tell
)

// ClassOf returns the class of a statement. Except after WITH, it reads at most three tokens.
func ClassOf(s *sqltext.Statement) Class {
	rest := s.Rest
	switch verb := s.Verb; {
	case verb.Is("insert", "update", "delete", "replace", "load", "call"):
		return Write
	case verb.Is("grant", "revoke"):
		return Account
	case verb.Is("create", "alter", "drop", "rename"):
		return classOfObject(rest.Next())
	case verb.Is("truncate", "analyze", "optimize", "repair", "import", "install", "uninstall"):
		return DDL
	case verb.Is("execute"):
		return Unknown
	case verb.Is("set", "flush") && setsAccount(&rest):
		return Account
	case verb.Is("with") && modifies(&rest):
		return Write
	}
	return Other
}

func classOfObject(object sqltext.Token) Class {
	switch {
	case object.Is("user", "role"):
		return Account
	case object.Is("prepare"):
		return Other
	}
	return DDL
}

func setsAccount(rest *sqltext.Lexer) bool {
	t := rest.Next()
	if t.Is("default", "local", "no_write_to_binlog") {
		t = rest.Next()
	}
	return t.Is("password", "role", "privileges")
}

// modifies reports whether UPDATE or DELETE follows the common table expressions.
func modifies(rest *sqltext.Lexer) bool {
	depth := 0
	for t := rest.Next(); t.Kind != sqltext.End; t = rest.Next() {
		switch {
		case t.Is("("):
			depth++
		case t.Is(")"):
			depth--
		case depth == 0 && t.Is("select", "update", "delete"):
			return !t.Is("select")
		}
	}
	return false
}

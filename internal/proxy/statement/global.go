package statement

import (
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Global is a statement that changes global variables: SET GLOBAL, SET PERSIST or RESET PERSIST.
// INSTALL COMPONENT and UNINSTALL COMPONENT of validate_password count as assignments to the
// variable ValidatePassword.
type Global struct {
	Assignments []GlobalAssignment
	Component   bool // the statement is INSTALL COMPONENT or UNINSTALL COMPONENT
	// Unsupported, if not empty, explains why the statement cannot become a change of the cluster's
	// settings, and names the alternative.
	Unsupported string
}

// GlobalAssignment is one assignment of a Global.
type GlobalAssignment struct {
	Name string // in lowercase, with the component's prefix if it has one
	// Value is an SQL expression. It is empty for DEFAULT and for RESET PERSIST.
	Value string
	// MustExist is set for RESET PERSIST without IF EXISTS.
	MustExist bool
}

// ValidatePassword is the variable name that stands for the validate_password component. INSTALL
// COMPONENT and UNINSTALL COMPONENT of that component count as assignments to this variable.
const ValidatePassword = "validate_password.enabled"

const (
	aloneHint     = "send SET GLOBAL as a statement of its own, as text or through the driver's prepared statements"
	componentName = "file://component_validate_password"
)

// ParseGlobal returns nil unless a statement of the script changes global variables.
func ParseGlobal(script *sqltext.Script) *Global {
	for i := range script.Statements {
		g := parseGlobal(&script.Statements[i])
		if g == nil {
			continue
		}
		if len(script.Statements) > 1 {
			g.Unsupported = "a multi-statement query cannot change global variables; " + aloneHint
		}
		return g
	}
	return nil
}

func parseGlobal(s *sqltext.Statement) *Global {
	if !s.Verb.Is("set", "reset", "prepare", "install", "uninstall") {
		return nil
	}
	switch t := s.Tokens(); {
	case t.Is(0, "set"):
		return parseSetGlobal(t, s.Mode())
	case t.Match(0, "reset", "persist"):
		return parseResetPersist(t)
	case t.Is(0, "install", "uninstall") && len(t) == 3 && t.Is(1, "component") && t[2].Value() == componentName:
		value := "'ON'"
		if t.Is(0, "uninstall") {
			value = "'OFF'"
		}
		return &Global{Assignments: []GlobalAssignment{{Name: ValidatePassword, Value: value}}, Component: true}
	case t.Is(0, "prepare") && len(t) == 4 && t[3].Kind == sqltext.String && ParseGlobal(rewrite.ScriptOf(t[3].Value(), s.Mode())) != nil:
		return &Global{Unsupported: "PREPARE cannot change global variables; " + aloneHint}
	}
	return nil
}

// parseSetGlobal returns nil if a SET statement assigns no global variable, or is malformed.
func parseSetGlobal(t sqltext.Tokens, mode sqltext.Mode) *Global {
	if t.Is(1, "global", "persist") && t.Is(2, "transaction") {
		return parseGlobalTransaction(t[3:])
	}
	g, found := &Global{}, false
	var keyword sqltext.Token // a scope keyword also applies to the following assignments
	for _, a := range t[1:].Split(",") {
		if a.Is(0, "global", "persist", "persist_only", "session", "local") {
			keyword, a = a[0], a[1:]
		}
		scope := keyword
		if a.Is(0, "@@") && a.Is(2, ".") {
			scope, a = a[1], a[3:]
		} else if a.Is(0, "@", "@@") {
			scope = sqltext.Token{}
		}
		name, next := variableName(a)
		switch {
		case !scope.Is("global", "persist", "persist_only"):
			g.Unsupported = "one statement cannot set both global variables and others; " + aloneHint
			if next = a.Find(0, "=", ":="); next < 0 {
				continue
			}
		case name == "" || !a.Is(next, "=", ":=") || len(a) == next+1:
			return nil
		case scope.Is("persist_only"):
			found, g.Unsupported = true, "SET PERSIST_ONLY is not supported; use SET PERSIST, or 'phxsql config set mysqld."+name+" VALUE'"
		default:
			found = true
		}
		g.Assignments = append(g.Assignments, GlobalAssignment{Name: name, Value: expression(a.From(next+1), mode)})
	}
	if !found {
		return nil
	}
	return g
}

// parseGlobalTransaction parses the characteristics of SET GLOBAL TRANSACTION.
func parseGlobalTransaction(t sqltext.Tokens) *Global {
	g := &Global{}
	for _, c := range t.Split(",") {
		a := GlobalAssignment{Name: "transaction_read_only"}
		switch {
		case len(c) == 2 && c.Match(0, "read", "only"):
			a.Value = "'ON'"
		case len(c) == 2 && c.Match(0, "read", "write"):
			a.Value = "'OFF'"
		case len(c) == 3 && c.Match(0, "isolation", "level", "serializable"):
			a = GlobalAssignment{Name: "transaction_isolation", Value: "'SERIALIZABLE'"}
		case len(c) == 4 && c.Match(0, "isolation", "level") && c.Is(2, "read", "repeatable") && c[3].Kind == sqltext.Word:
			a = GlobalAssignment{Name: "transaction_isolation", Value: strings.ToUpper("'" + c[2].Text + "-" + c[3].Text + "'")}
		default:
			return nil
		}
		g.Assignments = append(g.Assignments, a)
	}
	return g
}

func parseResetPersist(t sqltext.Tokens) *Global {
	if len(t) == 2 {
		return &Global{Unsupported: "RESET PERSIST would remove all of the cluster's options; name the variable, or use 'phxsql config unset'"}
	}
	at := t.Skip(2, "if", "exists")
	name, next := variableName(t.From(at))
	if name == "" || at+next != len(t) {
		return nil
	}
	return &Global{Assignments: []GlobalAssignment{{Name: name, MustExist: at == 2}}}
}

// variableName reads the name of a system variable, and returns the index of the next token.
func variableName(t sqltext.Tokens) (name string, next int) {
	component, name, next := t.QualifiedName(0)
	if component != "" {
		name = component + "." + name
	}
	return strings.ToLower(name), next
}

// expression returns the value of an assignment as an expression without comments, or "" for
// DEFAULT. It quotes a bare name, which SET treats as a string.
func expression(value sqltext.Tokens, mode sqltext.Mode) string {
	if len(value) == 1 && value.Is(0, "default") {
		return ""
	}
	if len(value) == 1 && value[0].IsName() && !value.Is(0, "true", "false", "null") {
		return mode.Text(value[0].Value())
	}
	return value.Join()
}

package systemschema

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

const (
	loadHint        = "use LOAD DATA LOCAL INFILE, which reads the file from the client"
	outfileHint     = "write the file on the client, as with mysql --batch -e 'SELECT ...' > FILE"
	reloadHint      = "an account with RELOAD can send FLUSH PRIVILEGES directly"
	dynamicHint     = "dynamic SQL cannot grant or revoke ALL, RELOAD, REPLICATION SLAVE, SUPER or FILE on *.*; send such a statement directly"
	grantOptionHint = "RELOAD and REPLICATION SLAVE have their own grant option; name them in the GRANT that has WITH GRANT OPTION"
)

// alternatives names what replaces the static privileges that clients cannot have.
var alternatives = map[Privilege]string{
	"SUPER": "grant what the account needs, such as CONNECTION_ADMIN for KILL, SET_ANY_DEFINER for DEFINER clauses, " +
		"or CREATE USER WITH GRANT OPTION for SET GLOBAL",
	"FILE":              "use LOAD DATA LOCAL INFILE and write query results on the client; neither needs a privilege",
	"SHUTDOWN":          "use 'phxsql rolling-restart', or stop the node's service",
	"CREATE TABLESPACE": "remove it from the statement; each table has its own tablespace",
}

// IsDenial reports whether Explain may replace an error. It is a cheap preliminary test.
func IsDenial(e *wire.Error) bool {
	// The server also returns the error of a failed login for some statements that lack a global privilege.
	return e.Code == wire.CodeAccessDenied || e.Code == wire.CodePrivilegeNeeded
}

// Explain returns the error for the client, given the server's error for some statements. If a
// statement needs a privilege that clients cannot have, the result names the alternative, and keeps
// the server's error code. So it does if unknown dynamic SQL may be the cause. Otherwise it is e.
// The parameter current is the default schema.
func Explain(e *wire.Error, statements sqltext.Tokens, current string) *wire.Error {
	explained := func(p Privilege, hint string) *wire.Error {
		return &wire.Error{Code: e.Code, State: e.State, Message: p.denial(hint)}
	}
	if e.Code == wire.CodePrivilegeNeeded && strings.Contains(e.Message, " the FILE privilege") {
		return explained("FILE", outfileHint)
	}
	all := syntax.ParseAll(statements)
	if e.Code == wire.CodePrivilegeNeeded && strings.Contains(e.Message, " GRANT OPTION ") && slices.ContainsFunc(all, namesEquivalent) {
		return withHint(e, grantOptionHint)
	}
	dynamic := len(statements) == 0 || slices.ContainsFunc(all, runsOtherText)
	if e.Code == wire.CodePrivilegeNeeded && strings.Contains(e.Message, " FLUSH_PRIVILEGES ") && dynamic {
		return withHint(e, reloadHint)
	}
	if e.Code != wire.CodeAccessDenied {
		return e
	}
	for _, s := range all {
		if s.LoadsServerFile() {
			return explained("FILE", loadHint)
		}
		withheld := Withheld(s, current)
		if i := slices.IndexFunc(withheld, func(p Privilege) bool { return alternatives[p] != "" }); i >= 0 {
			return explained(withheld[i], alternatives[withheld[i]])
		}
	}
	if strings.HasPrefix(e.Message, "Access denied for user ") && dynamic {
		return withHint(e, dynamicHint)
	}
	return e
}

func namesEquivalent(s *syntax.Statement) bool {
	return (s.Begins("grant") || s.Begins("revoke")) && rewrite.NamesEquivalent(s.Tokens)
}

func runsOtherText(s *syntax.Statement) bool { return s.Kind == syntax.Call || s.Begins("execute") }

func withHint(e *wire.Error, hint string) *wire.Error {
	return &wire.Error{Code: e.Code, State: e.State, Message: "phxsql: " + e.Message + " (hint: " + hint + ")"}
}

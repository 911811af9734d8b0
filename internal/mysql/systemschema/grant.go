package systemschema

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// grantable lists the global privileges that clients may grant.
var grantable = slices.Concat(rewrite.AdminPrivileges, rewrite.AdminDynamic, []string{"USAGE", "GRANT OPTION"})

// Privilege is the name, in uppercase, of a global privilege that clients cannot have.
type Privilege string

// Static reports whether p is a static (non-dynamic) privilege, or includes one, as ALL does. The
// server itself refuses a client's GRANT of such a privilege, because the grantor must hold it, and
// no client does.
func (p Privilege) Static() bool {
	return slices.Contains([]Privilege{
		"ALL", "ALL PRIVILEGES", "CREATE TABLESPACE", "FILE", "RELOAD", "REPLICATION SLAVE", "SHUTDOWN", "SUPER",
	}, p)
}

// Refusal returns the error for a client that grants the privilege. It has the code that MySQL uses
// if the grantor lacks a dynamic privilege.
func (p Privilege) Refusal() *wire.Error {
	const hint = "remove it from the statement; SHOW GRANTS for an administrator lists the available privileges"
	return &wire.Error{Code: wire.CodePrivilegeNeeded, State: "42000", Message: p.denial(hint)}
}

func (p Privilege) denial(hint string) string {
	return "phxsql: Access denied; clients cannot have the " + string(p) + " privilege (hint: " + hint + ")"
}

// Withheld examines a GRANT of global privileges, and returns those privileges that clients cannot
// have. An unknown privilege counts as one of them. The parameter current is the default schema.
//
// The check is needed because MySQL lets an account with UPDATE on the mysql schema grant any
// dynamic privilege, even one that the account does not have.
func Withheld(s sqltext.Tokens, current string) (withheld []Privilege) {
	if !s.Is(0, "grant") {
		return nil
	}
	on := s.Find(1, "on")
	level := s.Skip(on+1, "table")
	if on < 0 || !s.Is(level, "*") || (!s.Is(level+1, ".") && current != "") {
		return nil
	}
	for _, item := range s[1:on].Split(",") {
		var words []string
		for i := 0; item.At(i).IsName() || item.At(i).Kind == sqltext.String; i++ { // a column list can follow
			words = append(words, strings.ToUpper(item[i].Value()))
		}
		if name := strings.Join(words, " "); name != "" && !slices.Contains(grantable, name) {
			withheld = append(withheld, Privilege(name))
		}
	}
	return withheld
}

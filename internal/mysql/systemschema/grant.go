package systemschema

import (
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/syntax"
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
func Withheld(s *syntax.Statement, current string) (withheld []Privilege) {
	for _, name := range s.GlobalGrants(current) {
		if !slices.Contains(grantable, name) {
			withheld = append(withheld, Privilege(name))
		}
	}
	return withheld
}

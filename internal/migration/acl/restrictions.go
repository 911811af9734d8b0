package acl

import (
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// restrictions returns the partial revokes of a source account that the cluster cannot represent.
func (t *target) restrictions(a *Account) []Grant {
	return slices.DeleteFunc(a.grantsAt(PartialRevoke), func(g Grant) bool { return t.restricts || g.protectsServer() })
}

// protectsServer reports whether a partial revoke only protects the server's own schemas, as those
// of hosted services do. A cluster protects its mysql schema by other means, and sys holds no data.
// A revoked SELECT on the other system schemas hides password hashes or statements, so it counts.
func (g Grant) protectsServer() bool {
	return g.Schema == "sys" || (slices.Contains(systemSchemas, g.Schema) && g.Privilege != "SELECT")
}

func (g Grant) writesSystemSchema() bool {
	return g.Schema == "mysql" && slices.Contains(rewrite.SystemWrites, g.Privilege)
}

// withoutRestricted removes each global privilege that the source limits with a partial revoke, if
// the cluster cannot represent that partial revoke. For example, an account with SELECT on
// everything except shop loses the global SELECT, so that it does not gain access to shop.
func (t *target) withoutRestricted(global []Grant, a *Account) []Grant {
	restrictions := t.restrictions(a)
	return slices.DeleteFunc(global, func(g Grant) bool {
		return slices.ContainsFunc(restrictions, func(r Grant) bool { return r.Privilege == g.Privilege })
	})
}

// patternGrants returns the schema-level grants of a source account, for a cluster that treats %
// and _ in schema names as wildcards. If the source treats them literally (partial_revokes is on),
// they are escaped, so that my_db becomes my\_db.
func patternGrants(a *Account) []Grant {
	grants := a.grantsAt(Schema)
	for i := range grants {
		if !a.Patterns {
			grants[i].Schema = sqltext.Pattern(grants[i].Schema)
		}
	}
	return grants
}

package rewrite

import (
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// ReasonNoEffect is the reason given for skipping a statement that does not affect replicated data.
const ReasonNoEffect = "it has no effect in the cluster"

// FromExternalSource rewrites a statement from the binary log of an external source server, so that
// the members can execute the statement. If the members must skip the statement, for example
// because it would stop their replication, the second result gives the reason.
func FromExternalSource(schema, text string, mode sqltext.Mode) (instead, why string) {
	s := sqltext.Head(text, mode, maxTokens)
	switch d := ddl.Parse(s); {
	case s.Is(0, "flush"), d.Temporary:
		return "", ReasonNoEffect
	case s.Is(0, "grant", "revoke"), d.Kind == ddl.Account, s.Is(0, "set") && s.Is(1, "password", "default"):
		return "", ReasonNoEffect // skip the statement, because accounts are synchronized separately, from the source's grant tables
	case d.Kind == ddl.Global && s.Is(d.Keyword, "tablespace"):
		return "", ReasonNoEffect // each table gets its own file; see WithoutLocations
	case definesCompressionDictionary(s):
		return "", ReasonNoEffect // see WithoutColumnCompression
	case s.Is(0, "install", "uninstall"), d.Kind == ddl.Function && s.Is(d.Next, "returns"):
		return "", "members do not load plugins, components or loadable functions"
	case d.Verb == ddl.Create, d.Verb == ddl.Alter:
		text = WithoutColumnCompression(text, mode)
		text, _ = new(Session).Rewrite(WithoutLocations(text, mode), Context{Mode: mode, Schema: schema})
	}
	return text, ""
}

// StandbySkipReason returns the reason why a standby cluster must skip a statement from its primary
// cluster, or "" if it must apply the statement. A standby skips only statements on accounts that
// belong to the server or the agent (see Reserved). One such statement is applied nevertheless: the
// ALTER USER that records that the grants no longer need partial_revokes (see RecordsConversion).
func StandbySkipReason(text string, mode sqltext.Mode) (why string) {
	if isReserved(soleAccount(sqltext.Head(text, mode, maxTokens))) && !RecordsConversion(text) {
		return ReasonNoEffect
	}
	return ""
}

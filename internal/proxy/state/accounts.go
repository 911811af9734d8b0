package state

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/sqltext"
)

// schemaPattern refuses a GRANT or REVOKE on a schema pattern that would have no effect, because the
// cluster still runs with partial_revokes; see account.Clients.Convert. It accepts a REVOKE of a
// pattern with a percent sign, which the master extends to the grants that an earlier release
// derived from the pattern.
func (r *review) schemaPattern(t sqltext.Tokens) error {
	level := t.Skip(t.Find(1, "on")+1, "table")
	name := t.At(level).Value()
	if !t.Match(level+1, ".", "*") || !strings.ContainsAny(name, `%\`) {
		return nil
	}
	if t.Is(0, "revoke") && (strings.Contains(name, "%") || t.SkipIfExists(1) == 1) { // without IF EXISTS, the server reports a missing grant
		return nil
	}
	values, err := r.values("@@partial_revokes")
	if values == nil || values[0] != "1" {
		return err
	}
	return unreplicable("schema names in grants cannot be patterns until all members are upgraded and the grants are converted",
		"name each schema without escape characters, or see 'phxsql status'")
}

const localhostWarning = "phxsql: an account at localhost matches no client; use an IP address, such as 127.0.0.1, or %"

// warnOfLocalhost adds a warning to CREATE USER for an account at localhost, if the server sees the
// real addresses of clients.
func (r *review) warnOfLocalhost(t sqltext.Tokens) error {
	local := false
	for i := range t {
		local = local || t.Is(i, "@") && t.At(i+1).Lower() == "localhost"
	}
	if !local || !t.Match(0, "create", "user") || slices.Contains(r.c.notices, localhostWarning) {
		return nil
	}
	values, err := r.values("USER()")
	if values != nil && !strings.HasSuffix(values[0], "@localhost") {
		r.c.notices = append(r.c.notices, localhostWarning)
	}
	return err
}

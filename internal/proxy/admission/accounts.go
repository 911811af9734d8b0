package admission

import (
	"regexp"
	"strings"

	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// schemaPattern refuses a GRANT or REVOKE on a schema name pattern, such as `app%`.*, while the
// cluster still runs with partial_revokes. With that setting, MySQL takes the name literally, so
// the statement would have no effect; see account.Clients.Convert.
//
// As an exception, a REVOKE is accepted if its pattern has a percent sign. An earlier release may
// have turned that pattern into grants on individual schemas, and the master revokes those grants
// too.
func (r *review) schemaPattern(t sqltext.Tokens) error {
	level := t.Skip(t.Find(1, "on")+1, "table")
	name := t.At(level).Value()
	if !t.Match(level+1, ".", "*") || !strings.ContainsAny(name, `%\`) {
		return nil
	}
	if t.Is(0, "revoke") && (strings.Contains(name, "%") || t.SkipIfExists(1) == 1) { // without IF EXISTS, the server reports a missing grant
		return nil
	}
	values, err := r.Values("@@partial_revokes")
	if values == nil || values[0] != "1" {
		return err
	}
	return state.Unsupported("schema names in grants cannot be patterns until the grants are converted",
		"name each schema without escape characters, or see 'phxsql status'")
}

const hostNameWarning = "phxsql: an account at a host name other than localhost matches no client; use an IP address, a network or %"

// hostName matches the host part of an account if that part is a host name, rather than an IP
// address or a pattern of IP addresses.
var hostName = regexp.MustCompile(`^[^:]*[a-z][^:]*$`)

// warnOfHostName adds a warning to a CREATE USER or RENAME USER if the new account's host is a name
// other than localhost. The server does not resolve addresses to names.
func (r *review) warnOfHostName(t sqltext.Tokens) error {
	for i := range t {
		host := t.At(i + 1).Lower()
		isNew := t.Match(0, "create", "user") || (t.Match(0, "rename", "user") && t.Is(i-2, "to"))
		if t.Is(i, "@") && isNew && host != "localhost" && hostName.MatchString(host) {
			r.c.AddNotice(hostNameWarning)
		}
	}
	return nil
}

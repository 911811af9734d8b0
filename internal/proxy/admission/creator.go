package admission

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/credential"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// creatorGrants refuses to create a routine if its creator would end up with different privileges
// on different members. Each server automatically grants EXECUTE and ALTER ROUTINE to a creator who
// lacks these privileges, and does not log the grant. The servers can disagree on whether the
// privileges are lacking: the master checks the session's active roles, but a replica checks the
// account's default roles.
func (r *review) creatorGrants(schema string) error {
	const roles = "(SELECT CONCAT('[', GROUP_CONCAT(JSON_ARRAY(role_name, role_host)), ']') FROM information_schema.applicable_roles"
	values, err := r.Values("@@automatic_sp_privileges", "CURRENT_USER()", "CURRENT_ROLE()",
		roles+" WHERE is_default = 'YES' OR @@activate_all_roles_on_login)", roles+")")
	if values == nil || values[0] != "1" || values[4] == "" {
		return err
	}
	at := strings.LastIndexByte(values[1], '@')
	account := sqltext.Name(values[1][:max(at, 0)]) + "@" + sqltext.Name(values[1][at+1:])
	active, defaults := values[2], roleList(values[3])
	switch strings.ToLower(r.role) {
	case "":
	case "default":
		return nil
	case "all":
		active = roleList(values[4])
	default:
		active = r.role
	}
	var holds [2]bool
	for i, using := range []string{active, defaults} {
		query := "SHOW GRANTS FOR " + account
		if !strings.EqualFold(using, "none") {
			query += " USING " + using
		}
		grants, err := r.Run(query)
		if err != nil {
			return state.UnlessRefused(err)
		}
		holds[i] = r.holds(grants, schema, "execute") && r.holds(grants, schema, "alter", "routine")
	}
	if holds[0] == holds[1] {
		return nil
	}
	return state.Unsupported("with these active roles, members would give the routine's creator different privileges",
		"use SET ROLE DEFAULT, or make them the default with SET DEFAULT ROLE")
}

// roleList converts a JSON array of [name, host] pairs to a list of roles in SQL syntax.
func roleList(array string) string {
	var roles [][2]string
	if json.Unmarshal([]byte(array), &roles) != nil {
		return "NONE"
	}
	list := make([]string, len(roles))
	for i, role := range roles {
		list[i] = sqltext.Name(role[0]) + "@" + sqltext.Name(role[1])
	}
	return strings.Join(list, ", ")
}

// holds reports whether the output of SHOW GRANTS includes the given privilege on a schema.
func (r *review) holds(grants *protocol.Response, schema string, privilege ...string) bool {
	var global, revoked bool
	for _, row := range grants.Rows {
		t := sqltext.Tokenize(string(slices.Concat(protocol.Fields(row)...)), r.c.Mode)
		on := t.Find(1, "on")
		if on < 0 || !t.Match(on+2, ".", "*") ||
			!slices.ContainsFunc(t[1:on].Split(","), func(p sqltext.Tokens) bool { return p.Is(0, "all") || p.Match(0, privilege...) }) {
			continue
		}
		switch {
		case t.Is(on+1, "*"):
			global = true
		case t.At(on+1).Value() != schema && !credential.Like(schema, t.At(on+1).Value()):
		case t.Is(0, "revoke"):
			revoked = true
		default:
			return true
		}
	}
	return global && !revoked
}

package account

import (
	"database/sql"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
)

// grantModel holds the grants of an account by schema or pattern, and by privilege.
type grantModel map[[2]string]bool

// modelMatches lists the schemas that each schema name or pattern in a grant matches.
var modelMatches = map[string]string{"m_a": "m_a", "m_b": "m_b", "m%": "m_a m_b", "m%b": "m_b", `m\_%`: "m_a m_b"}

// gives reports whether any grant gives a privilege on a schema.
func (m grantModel) gives(schema, privilege string) bool {
	for target, schemas := range modelMatches {
		if m[[2]string{target, privilege}] && strings.Contains(schemas, schema) {
			return true
		}
	}
	return false
}

// patternsFollowModel runs random GRANT and REVOKE statements, and compares the result with a
// grantModel. Each schema must have the union of all grants that match it. Half of the REVOKE
// statements bypass package rewrite.
func patternsFollowModel(t *testing.T, s *Server, db *sql.DB) {
	seed := testenv.Seed(t, 1)
	random, model := rand.New(rand.NewPCG(seed, 0)), grantModel{}
	for _, q := range []string{
		"CREATE DATABASE m_a", "CREATE DATABASE m_b", "CREATE USER model",
		// Malformed attribute keys on another account must have no effect.
		`CREATE USER junk ATTRIBUTE '{"phxsql_patterns": {"pFF": "x", "o1": [1], "p25": -1, "a \\" b": {}, "é": 1}}'`,
	} {
		sqltest.Exec(t, s, q)
	}
	var script []string
	for range 60 {
		target := []string{"m_a", "m_b", "m%", "m%b", `m\_%`}[random.IntN(len(modelMatches))]
		privilege := []string{"SELECT", "INSERT"}[random.IntN(2)]
		key, byName := [2]string{target, privilege}, !strings.Contains(target, "%")
		had, q := model[key], fmt.Sprintf("GRANT %s ON `%s`.* TO model", privilege, target)
		if model[key] = false; byName && model.gives(target, privilege) { // skip the cases in which the cluster is documented to differ from the model
			model[key] = had
			continue
		}
		if model[key] = !had; had {
			q = fmt.Sprintf("REVOKE %s ON `%s`.* FROM model", privilege, target)
		}
		if !had || random.IntN(2) == 0 {
			q, _ = new(rewrite.Session).Rewrite(q, rewrite.Context{})
		}
		script = append(script, q)
		if _, err := db.ExecContext(sqltest.Context(t), q); err != nil {
			t.Fatalf("%q: %v", script, err)
		}
		if err := s.Accounts.GrantPatterns(sqltest.Context(t)); err != nil {
			t.Fatalf("%q: %v", script, err)
		}
		for _, schema := range []string{"m_a", "m_b"} {
			n := sqltest.Scan[int](t, s, "SELECT COUNT(*) FROM mysql.db WHERE user = 'model' AND db = '"+schema+"' AND "+privilege+"_priv = 'Y'")
			if (n > 0) != model.gives(schema, privilege) {
				t.Fatalf("%s on %s is wrong after %q:\n%s", privilege, schema, script, grants(t, s, "model"))
			}
		}
	}
}

// unrecordedExpansionIsRevoked checks that a REVOKE on a pattern also removes the schema grants
// that the previous PhxSQL release derived from the pattern. Unlike the current release, the
// previous release kept no record of derived grants.
func unrecordedExpansionIsRevoked(t *testing.T, s *Server) {
	for _, q := range []string{"CREATE USER older", "GRANT SELECT ON `m%`.* TO older", "GRANT SELECT ON m_a.* TO older", "",
		"REVOKE SELECT ON `m%`.* FROM older", ""} {
		if q != "" {
			sqltest.Exec(t, s, q)
		} else if err := s.Accounts.GrantPatterns(sqltest.Context(t)); err != nil {
			t.Fatal(err)
		}
	}
	if got := grants(t, s, "older"); strings.Contains(got, "SELECT") {
		t.Errorf("remaining grants:\n%s", got)
	}
}

func TestWildcardGrantIsRevokedFromAllMatchingSchemas(t *testing.T) {
	t.Parallel()
	s, db := withClient(t)
	patternsFollowModel(t, s, db)
	unrecordedExpansionIsRevoked(t, s)
}

package mysqlsuite

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/table"
)

// GRANT ALL gives root@localhost fewer privileges on a cluster than on a single server, and the proxy
// stands in for some of the others, as in SHOW REPLICAS. No account of a single server both acts and
// looks like that one. Results that show its grants therefore come from a run with the cluster's grants.

const root = "'root'@'localhost'"

func showsRootGrants(result string) bool {
	return strings.Contains(result, "Grants for root@localhost")
}

// withRootLike calls f while root has only the privileges that it has on another server.
func (s *session) withRootLike(ctx context.Context, other *session, f func() error) error {
	// A cluster shows the stored privileges in a subquery.
	const held = "SELECT * FROM (SELECT privilege_type FROM information_schema.user_privileges WHERE grantee = ?) p"
	own, err := s.queryStrings(ctx, held, root)
	kept, otherErr := other.queryStrings(ctx, held, root)
	if err = errors.Join(err, otherErr); err != nil {
		return err
	}
	excess := strings.Join(slices.DeleteFunc(own, func(privilege string) bool { return slices.Contains(kept, privilege) }), ", ")
	const keeper = "phxsql_keeper" // gives the privileges back; session.clean spares the name
	err = table.Exec(ctx, s.db, "CREATE USER "+keeper, "GRANT ALL ON *.* TO "+keeper+" WITH GRANT OPTION",
		"GRANT PROXY ON ''@'' TO "+keeper+" WITH GRANT OPTION", "REVOKE PROXY ON ''@'' FROM "+root, "REVOKE "+excess+" ON *.* FROM "+root)
	if err != nil {
		return fmt.Errorf("limit root on the %s: %w", s.Name, err)
	}
	db, err := Server{Addr: s.Addr, User: keeper}.connect()
	if err != nil {
		return err
	}
	defer db.Close()
	return errors.Join(f(), table.Exec(ctx, db, "GRANT ALL ON *.* TO "+root+" WITH GRANT OPTION",
		"GRANT PROXY ON ''@'' TO "+root+" WITH GRANT OPTION", "DROP USER "+keeper))
}

package account

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// Earlier PhxSQL releases run mysqld with partial_revokes=ON. The "conversion" in this package
// turns the variable off for a whole cluster, and adapts the existing grants.
//
// partial_revokes changes the effect of GRANT and REVOKE, so every server must apply a statement
// with the value that the master had. The value therefore depends only on the position in the
// replicated log. It is ON at the beginning of every log. Clients.Convert records the conversion in
// the log with an ALTER USER ... ATTRIBUTE statement, and the value is OFF from that statement on.
// Two mechanisms give followers, restores and standby clusters the right value:
//
//   - At its start, a server derives the value from its data; see startMode.
//   - The agent turns the variable off on a replica just before it sends that statement; see
//     Clients.EndPartialRevokes.
//
// A new cluster is converted before it gets its first account.

// These are the stages of turning partial_revokes off. The current stage is stored in the account
// attribute rewrite.ConversionAttribute, which is absent before the conversion.
const (
	stageSwitched = "switched" // partial_revokes is off, but obsolete grants may remain
	stageDone     = "done"
)

// stageQuery is an SQL expression for the value of rewrite.ConversionAttribute, or an empty string.
const stageQuery = "IFNULL((SELECT user_attributes->>'$.metadata." + rewrite.ConversionAttribute +
	"' FROM mysql.user WHERE user = '" + rewrite.ConversionUser + "' AND host = 'localhost'), '')"

// startMode is the statement that sets partial_revokes when the server starts; it is part of the
// init file. It selects ON if the conversion (see Clients.Convert) has not turned the variable off
// yet. It also selects ON if any partial revoke exists, because the server would then refuse OFF.
const startMode = "SET GLOBAL partial_revokes = IF(" + stageQuery + " = ''" +
	" OR EXISTS (SELECT 1 FROM mysql.user WHERE JSON_LENGTH(user_attributes, '$.Restrictions')), 'ON', 'OFF')"

// lockGrantTables blocks the account statements of all other sessions.
const lockGrantTables = "LOCK TABLES mysql.user WRITE, mysql.db WRITE, mysql.tables_priv WRITE, mysql.columns_priv WRITE," +
	" mysql.procs_priv WRITE, mysql.proxies_priv WRITE, mysql.role_edges WRITE, mysql.default_roles WRITE," +
	" mysql.global_grants WRITE, mysql.password_history WRITE"

// Conversion is the result of Clients.Convert.
type Conversion struct {
	Done bool
	// Obstacles describes the grants that have no equivalent without partial_revokes, and the
	// objects that can change the mysql schema.
	Obstacles []string
}

// Convert turns partial_revokes off for the whole cluster, and changes the grants so that each
// account keeps its access. It writes to the binary log, and can be interrupted at any point and
// repeated on any master.
//
// If a grant or stored program prevents the conversion (see Conversion.Obstacles), Convert leaves
// partial_revokes on. Even then, Convert revokes leftover grants of the following kind. Builds
// before 1.0 expand a grant on a pattern, such as `app%`, into a grant on each matching schema.
// Those grants are left over if a client has since revoked the grant on the pattern.
func (a *Clients) Convert(ctx context.Context) (Conversion, error) {
	conn, err := a.server.DB().Conn(ctx)
	if err != nil {
		return Conversion{}, fmt.Errorf("convert grants: %w", err)
	}
	defer conn.Close()
	// Check whether the conversion is possible before locking the grant tables. A grant that
	// prevents the conversion can exist indefinitely, and locking the tables at every attempt would
	// keep blocking account statements.
	g, err := readGrantTables(ctx, conn)
	if err != nil || g.stage == stageDone {
		return Conversion{Done: err == nil}, err
	}
	if g.stage == "" {
		if err := a.renewAdmins(ctx); err != nil {
			return Conversion{}, err
		}
		if g, err = readGrantTables(ctx, conn); err != nil {
			return Conversion{}, err
		}
		if err := execAll(ctx, conn, append(g.completeRevokes(), g.liftRestrictions(false)...)); err != nil {
			return Conversion{}, err
		}
		writers, err := systemWriters(ctx, conn)
		if obstacles := append(g.obstacles(), writers...); err != nil || len(obstacles) > 0 {
			return Conversion{Obstacles: obstacles}, err
		}
	}
	defer reconnect.Discard(conn) // releases the locks
	if err := execAll(ctx, conn, []string{sqladmin.ShortLockWait, lockGrantTables}); err != nil {
		return Conversion{}, err
	}
	return convertLocked(ctx, conn)
}

// renewAdmins gives the administrators that builds before 1.0 created the privileges of a new one. It
// recognizes them by their partial revokes on the mysql schema, which the conversion then removes.
func (a *Clients) renewAdmins(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, sqladmin.QueryTimeout)
	defer cancel()
	old, err := table.Collect(ctx, a.server.DB(), `SELECT u.user, u.host FROM mysql.user u
		WHERE u.create_user_priv = 'Y' AND u.grant_priv = 'Y' AND `+isClientAccount+`
		AND JSON_CONTAINS(u.user_attributes->'$.Restrictions', '{"Database": "mysql", "Privileges": ["EVENT", "LOCK TABLES", "ALTER ROUTINE"]}')`,
		nil, func(c *Client) []any { return []any{&c.User, &c.Host} })
	if err != nil {
		return fmt.Errorf("look for administrators: %w", err)
	}
	for _, c := range old {
		if err := a.server.Exec(ctx, "grant privileges", "GRANT EVENT, LOCK TABLES, TRIGGER ON mysql.* TO ?@?", c.User, c.Host); err != nil {
			return err
		}
		if err := a.MakeAdmin(ctx, c.User, c.Host); err != nil {
			return err
		}
		a.server.Logger().Info("administrator has the privileges of this release", "name", c.User)
	}
	return nil
}

// convertLocked performs the conversion on a connection that has locked the grant tables.
func convertLocked(ctx context.Context, conn *sql.Conn) (Conversion, error) {
	g, err := readGrantTables(ctx, conn)
	if err != nil {
		return Conversion{}, err
	}
	if g.stage == "" {
		statements := g.completeRevokes()
		if obstacles := g.obstacles(); len(obstacles) > 0 {
			return Conversion{Obstacles: obstacles}, nil
		}
		statements = append(append(statements, g.liftRestrictions(true)...), g.prepare()...)
		if err := execAll(ctx, conn, statements); err != nil {
			return Conversion{}, err
		}
	}
	// Ignore cancellation, so that both statements run. The first statement is replicated, and
	// makes the followers turn partial_revokes off. The second statement turns the variable off on
	// this server. Without it, this server would differ from its followers. The statements end at
	// the latest when the server stops.
	if err := execAll(context.WithoutCancel(ctx), conn, []string{recordStage(stageSwitched), "SET GLOBAL partial_revokes = OFF"}); err != nil {
		return Conversion{}, err
	}
	if g, err = readGrantTables(ctx, conn); err != nil {
		return Conversion{}, err
	}
	// The statement that records stageDone also clears the server's cache of schema privileges.
	err = execAll(ctx, conn, append(g.cleanUp(), recordStage(stageDone)))
	return Conversion{Done: err == nil}, err
}

func recordStage(stage string) string {
	return fmt.Sprintf(`ALTER USER '%s'@'localhost' ATTRIBUTE '{%q: %q}'`, rewrite.ConversionUser, rewrite.ConversionAttribute, stage)
}

func execAll(ctx context.Context, conn *sql.Conn, statements []string) error {
	if err := table.Exec(ctx, conn, statements...); err != nil {
		return fmt.Errorf("convert grants: %w", err)
	}
	return nil
}

// EndPartialRevokes turns partial_revokes off on a replica, at the same point in the replicated log
// as the master did. It first waits until the replica has executed the given GTID set. Call it
// before the replica receives the ALTER USER statement that records the change; see
// rewrite.RecordsConversion. If the replica has partial revokes that its master lacked, the
// variable stays on: EndPartialRevokes logs an error, and replication continues.
func (a *Clients) EndPartialRevokes(ctx context.Context, executed string) error {
	if err := a.replica.AwaitExecuted(ctx, executed); err != nil {
		return err
	}
	err := a.server.Exec(ctx, "turn partial_revokes off", "SET GLOBAL partial_revokes = OFF")
	if wire.HasCode(err, wire.CodePartialRevokesExist) {
		a.server.Logger().Error("grants on patterns have no effect on this member", telemetry.KeyError, err,
			telemetry.KeyHint, "its partial revokes differ from the master's; rebuild it")
		return nil
	}
	return err
}

// restrict revokes an account's write privileges on the mysql schema, with a partial revoke.
// Members that run an earlier PhxSQL release have no other way to keep clients from changing that
// schema. Once the cluster has turned partial_revokes off (see Convert), restrict does nothing.
func (a *Clients) restrict(ctx context.Context, user, host string) error {
	var on bool
	if err := a.server.QueryRow(ctx, "read partial_revokes", "SELECT @@partial_revokes", &on); err != nil || !on {
		return err
	}
	return a.server.Exec(ctx, "revoke privileges", "REVOKE IF EXISTS "+rewrite.SystemRevoked+" ON mysql.* FROM ?@?", user, host)
}

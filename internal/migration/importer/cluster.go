package importer

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/migration/acl"
	"github.com/phxsql/phxsql/internal/mysql/endpoint"
	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// Cluster is the target of a migration, reached through its read-write port.
type Cluster struct {
	db *sql.DB
}

// OpenCluster creates a connection pool for the cluster. It does not connect yet.
func OpenCluster(c *mysql.Config) (*Cluster, error) {
	c = c.Clone()
	c.MaxAllowedPacket = 0 // use the server's value
	c.InterpolateParams, c.ParseTime = true, false
	db, err := endpoint.Open(c)
	if err != nil {
		return nil, err
	}
	return &Cluster{db}, nil
}

// Close closes all connections.
func (c *Cluster) Close() error { return c.db.Close() }

// DropAccount drops the account name@'%' from the cluster, if it exists.
func (c *Cluster) DropAccount(ctx context.Context, name string) error {
	if _, err := c.db.ExecContext(ctx, dropStatement(accountID(acl.Name{User: name, Host: "%"}))); err != nil {
		return fmt.Errorf("remove the account %s from the cluster: %w", name, err)
	}
	return nil
}

// clusterSession is the statement that prepares a session of the cluster. It turns off foreign key
// checks, because rows arrive in any order. It turns on explicit_defaults_for_timestamp, because
// the output of SHOW CREATE TABLE assumes that setting.
const clusterSession = table.Settings +
	", autocommit = 1, foreign_key_checks = 0, unique_checks = 0, collation_connection = utf8mb4_bin, explicit_defaults_for_timestamp = ON"

// session returns a session of the cluster that reconnects if its connection is lost. The session
// holds a user-level lock (GET_LOCK) whose name includes the argument. A second import needs the
// same lock, so two imports cannot run at the same time.
func (c *Cluster) session(name string) *reconnect.Session {
	return reconnect.New(reconnect.Options{
		DB: c.db, Lock: "phxsql import " + name, Prepare: clusterSession,
		IsPermanent: func(err error) bool { return isSnapshotLost(err) || errors.Is(err, table.ErrInexact) },
		Busy:        hint.Add(errors.New("another import into this cluster is running"), "wait for it or interrupt it; then run the same command again"),
	})
}

// isSnapshotLost reports whether an error means that the copy needs a new snapshot.
func isSnapshotLost(err error) bool {
	var lost *snapshotLostError
	return errors.As(err, &lost)
}

// isTransient reports whether an operation that failed with this error may succeed if it is
// retried, without a new snapshot of the source.
func isTransient(err error) bool { return !isSnapshotLost(err) && reconnect.IsTransient(err) }

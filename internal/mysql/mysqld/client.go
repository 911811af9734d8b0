package mysqld

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/mysql/batch"
	"github.com/phxsql/phxsql/internal/mysql/errcode"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
)

const (
	// queryTimeout bounds statements that answer at once or not at all.
	queryTimeout = 5 * time.Second
	// dialTimeout bounds a connection to the Unix socket.
	dialTimeout = 2 * time.Second
	// idleConnections stay open, so that the agent is in when clients fill
	// the server.
	idleConnections = 3
	// maxPool includes nine for a consistency check: one, and two for each of its parallel readers.
	maxPool = 14
)

// errWrongServer says that the server that answers is not configured as it
// must be.
var errWrongServer = errors.New("the server is misconfigured")

// openPool makes connections of the agent's account. The password is asked for each
// time: it may change.
func openPool(socket string, agents *AgentAccounts) (*sql.DB, error) {
	c := socketConfig(socket, AgentUser, "")
	err := c.Apply(mysql.BeforeConnect(func(_ context.Context, c *mysql.Config) error {
		c.Passwd = agents.password()
		return nil
	}))
	if err != nil {
		return nil, fmt.Errorf("prepare connections to mysqld: %w", err)
	}
	connector, err := mysql.NewConnector(c)
	if err != nil {
		return nil, fmt.Errorf("prepare connections to mysqld: %w", err)
	}
	db := sql.OpenDB(agentConnector{connector, &agents.defaults})
	db.SetMaxIdleConns(idleConnections)
	db.SetMaxOpenConns(maxPool)
	return db, nil
}

func socketConfig(socket, user, password string) *mysql.Config {
	c := mysql.NewConfig()
	c.User, c.Passwd = user, password
	c.Net, c.Addr = "unix", socket
	c.Timeout = dialTimeout
	c.InterpolateParams = true
	c.Logger = noLog{} // the error is returned as well
	c.Params = sessionOfAgent()
	return c
}

type noLog struct{}

func (noLog) Print(...any) {}

// agentClient is the agent's own access to the server. All parts that speak SQL have it.
type agentClient struct {
	cfg Config
	db  *sql.DB // of the agent's account

	batches batch.Ledger
}

// Socket is the path of the server's Unix socket.
func (c *agentClient) Socket() string { return c.cfg.path(socketName) }

// exec runs a statement that may take as long as ctx allows.
func (c *agentClient) exec(ctx context.Context, what, query string, args ...any) error {
	if _, err := c.db.ExecContext(ctx, query, args...); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

// one reads one row of a statement that answers at once.
func (c *agentClient) one(ctx context.Context, what, query string, into ...any) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	if err := c.db.QueryRowContext(ctx, query).Scan(into...); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

// verify asks a server that has just answered whether it is the one that was
// meant, as fenced as it must be.
func (s *Server) verify(ctx context.Context) error {
	var id uint64
	var readOnly, semiSync, wait, replicaUpdates int
	err := s.one(ctx, "ask mysqld", `SELECT @@GLOBAL.server_id, @@GLOBAL.super_read_only,
		@@GLOBAL.rpl_semi_sync_source_enabled, @@GLOBAL.rpl_semi_sync_source_wait_no_replica,
		@@GLOBAL.log_replica_updates`, &id, &readOnly, &semiSync, &wait, &replicaUpdates)
	if errcode.Is(err, errcode.AccessDenied, errUnknownVariable) {
		return fmt.Errorf("%w: %w", errWrongServer, err) // the account or a variable is missing
	}
	if err != nil {
		return err
	}
	if id != uint64(s.cfg.ServerID) || readOnly != 1 || semiSync != 1 || wait != 1 || replicaUpdates != 0 {
		return fmt.Errorf("start mysqld: server_id=%d super_read_only=%d semi_sync=%d wait_no_replica=%d log_replica_updates=%d: %w",
			id, readOnly, semiSync, wait, replicaUpdates, errWrongServer)
	}
	return nil
}

// Ping asks the server for a sign of life.
func (c *agentClient) Ping(ctx context.Context) error {
	var x int
	return c.one(ctx, "ping mysqld", "SELECT 1", &x)
}

// GTIDExecuted returns the set of transactions that the engine holds, in
// MySQL's text form without blanks. It includes those of batches that gtid_executed still lacks.
func (c *agentClient) GTIDExecuted(ctx context.Context) (string, error) {
	set, _, err := c.executed(ctx)
	if err != nil {
		return "", err
	}
	return set.String(), nil
}

func (c *agentClient) executed(ctx context.Context) (all, missing *gtid.Set, err error) {
	return c.batches.Executed(func() (*gtid.Set, error) {
		var text string
		if err := c.one(ctx, "read gtid_executed", "SELECT @@GLOBAL.gtid_executed", &text); err != nil {
			return nil, err
		}
		return gtid.ParseSet(text)
	})
}

// ServerUUID returns the server's own UUID, under which it writes GTIDs.
func (c *agentClient) ServerUUID(ctx context.Context) (string, error) {
	var uuid string
	err := c.one(ctx, "read server_uuid", "SELECT @@GLOBAL.server_uuid", &uuid)
	return uuid, err
}

// Version returns what the running server says of its version.
func (c *agentClient) Version(ctx context.Context) (string, error) {
	var v string
	err := c.one(ctx, "read version", "SELECT @@GLOBAL.version", &v)
	return v, err
}

// ReadOnly reports whether super_read_only is set and in force. While a
// SetReadOnly waits, the server shows super_read_only already, but not yet the
// read_only that goes with it.
func (c *agentClient) ReadOnly(ctx context.Context) (bool, error) {
	var on bool
	err := c.one(ctx, "read super_read_only", "SELECT @@GLOBAL.super_read_only AND @@GLOBAL.read_only", &on)
	return on, err
}

// Flush makes durable everything that the server had committed when it was
// called, GTIDs included, and returns the set that was executed before: after a
// power cut the engine holds at least that. It waits for the disk, not for
// acknowledgements.
func (s *Server) Flush(ctx context.Context) (executed string, err error) {
	if executed, err = s.GTIDExecuted(ctx); err != nil {
		return "", err
	}
	if err := s.flush(ctx); err != nil {
		return "", err
	}
	return executed, nil
}

// flush makes durable what was committed. After a power cut the replicated log brings back the
// transactions that were not, but nothing that was written past the binary log.
func (c *agentClient) flush(ctx context.Context) error {
	return c.exec(ctx, "flush the engine's log", "FLUSH LOCAL ENGINE LOGS")
}

// someReadOnly reports whether any write is refused.
func (c *agentClient) someReadOnly(ctx context.Context) (bool, error) {
	var on bool
	err := c.one(ctx, "read super_read_only", "SELECT @@GLOBAL.super_read_only OR @@GLOBAL.read_only", &on)
	return on, err
}

// namedRow reads the first row by column name; nil when there is none.
func (c *agentClient) namedRow(ctx context.Context, query string) (map[string]string, error) {
	rows, err := c.db.QueryContext(ctx, query)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", query, err)
	}
	defer rows.Close() //nolint:errcheck // rows.Err says it
	if !rows.Next() {
		return nil, rows.Err()
	}
	names, err := rows.Columns()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", query, err)
	}
	values := make([]sql.NullString, len(names))
	into := make([]any, len(names))
	for i := range values {
		into[i] = &values[i]
	}
	if err := rows.Scan(into...); err != nil {
		return nil, fmt.Errorf("%s: %w", query, err)
	}
	row := make(map[string]string, len(names))
	for i, name := range names {
		row[name] = values[i].String
	}
	return row, nil
}

// Session opens a session of the agent's own. End closes it for good: its settings
// and what it has open never reach another user of the pool.
func (c *agentClient) Session(ctx context.Context) (session *sql.Conn, end func(), err error) {
	conn, err := c.db.Conn(ctx)
	if err != nil {
		return nil, nil, fmt.Errorf("open session: %w", err)
	}
	return conn, func() { discard(conn) }, nil
}

// sessionOfAgent are the settings of the agent's own sessions: what users choose for
// theirs in Config.Options, such as max_execution_time or autocommit, must not cut short
// or change what the agent does.
func sessionOfAgent() map[string]string {
	return map[string]string{
		"autocommit":            "1",
		"completion_type":       "'NO_CHAIN'",
		"max_execution_time":    "0",
		"sql_mode":              "'STRICT_TRANS_TABLES,NO_ENGINE_SUBSTITUTION'",
		"sql_quote_show_create": "1",
		"sql_safe_updates":      "0",
		"sql_select_limit":      "18446744073709551615",
		"transaction_isolation": "'REPEATABLE-READ'",
		"transaction_read_only": "0",
		"wait_timeout":          "28800",
	}
}

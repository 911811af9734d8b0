package sqladmin

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"net"
	"sync/atomic"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/mysql/batch"
	"github.com/phxsql/phxsql/internal/mysql/client"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

const (
	// QueryTimeout limits statements that normally return immediately.
	QueryTimeout = 5 * time.Second
	// dialTimeout bounds a connection to the Unix socket.
	dialTimeout = 2 * time.Second
	// idleConnections is the number of connections that stay open, so that the agent keeps access
	// when clients use up max_connections.
	idleConnections = 3
	// MaxConnections limits the size of the agent's connection pool. It leaves room for a
	// consistency check, which uses up to nine connections: one main connection, and two for each
	// parallel reader.
	MaxConnections = 14
)

// openPool returns a connection pool for the agent account. The password is read for each new
// connection, because it can be rotated.
func openPool(cfg Config, defaults *sessionDefaults) (*sql.DB, error) {
	c := socketConfig(cfg.Socket, AgentUser, "")
	err := c.Apply(mysql.BeforeConnect(func(_ context.Context, c *mysql.Config) error {
		c.Passwd = cfg.Password()
		return nil
	}))
	if err != nil {
		return nil, fmt.Errorf("prepare connections to mysqld: %w", err)
	}
	connector, err := mysql.NewConnector(c)
	if err != nil {
		return nil, fmt.Errorf("prepare connections to mysqld: %w", err)
	}
	db := sql.OpenDB(agentConnector{connector, defaults})
	db.SetMaxIdleConns(idleConnections)
	db.SetMaxOpenConns(MaxConnections)
	return db, nil
}

func socketConfig(socket, user, password string) *mysql.Config {
	c := mysql.NewConfig()
	c.User, c.Passwd = user, password
	c.Net, c.Addr = "unix", socket
	c.Timeout = dialTimeout
	c.InterpolateParams = true
	c.Logger = &mysql.NopLogger{} // disable the driver's logging, because the driver also returns these errors
	c.Params = AgentSessionVariables()
	return c
}

// Client is the agent's SQL access to the server. Every component that runs SQL embeds it.
type Client struct {
	cfg Config
	db  *sql.DB // connects as AgentUser

	defaults  *sessionDefaults
	globals   *globalChanges
	batches   batch.Ledger
	executed  gtid.Parser // reads gtid_executed
	passwords passwordValidation
	// seemsWritable is odd while LocalWriter.ClearReadOnly is in effect, and grows when that begins or ends.
	seemsWritable atomic.Uint64
}

// Separate returns a Client with a connection pool of its own, which the caller must close.
func (c *Client) Separate() (*Client, error) {
	db, err := openPool(c.cfg, c.defaults)
	if err != nil {
		return nil, err
	}
	return &Client{cfg: c.cfg, db: db, defaults: c.defaults, globals: c.globals}, nil
}

// Config returns the description of the server.
func (c *Client) Config() Config { return c.cfg }

// Ledger records the batches whose GTIDs the server may not have stored yet.
func (c *Client) Ledger() *batch.Ledger { return &c.batches }

// DisplaceDefaults must be called with the original values of global variables before they are changed
// for the applier. The caller calls the returned function after it has restored the variables.
func (c *Client) DisplaceDefaults(values map[string]string) (restored func()) {
	return c.defaults.displace(values)
}

// Socket is the path of the server's Unix socket.
func (c *Client) Socket() string { return c.cfg.Socket }

// DB returns the agent's connection pool. Callers must not change the state of pooled sessions. To
// change session state, open a dedicated session with Session.
func (c *Client) DB() *sql.DB { return c.db }

// Logger returns the logger of the server's components.
func (c *Client) Logger() *slog.Logger { return c.cfg.Logger }

// Agent returns the user name and password of the agent's own account.
func (c *Client) Agent() (user, password string) { return AgentUser, c.cfg.Password() }

// Greets logs in to the server as the agent, and disconnects without running a statement. Unlike Ping,
// it shows that the server accepts new connections.
func (c *Client) Greets(ctx context.Context) error {
	session, err := c.Dial(ctx, client.Options{LegacyAuth: true})
	if err != nil {
		return err
	}
	defer session.NetConn().Close() //nolint:errcheck // the session has no state
	return session.Send([]byte{wire.ComQuit})
}

// Dial logs in to the server as the agent, for a caller that uses the protocol directly. The session does not
// have AgentSessionVariables.
func (c *Client) Dial(ctx context.Context, o client.Options) (*client.Conn, error) {
	var d net.Dialer
	conn, err := d.DialContext(ctx, "unix", c.Socket())
	if err != nil {
		return nil, fmt.Errorf("connect to mysqld: %w", err)
	}
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })()
	const utf8mb4 = 45
	o.Secure = true
	session := client.New(conn, o)
	if err := session.Handshake(client.Config{User: AgentUser, Password: c.cfg.Password(), Collation: utf8mb4}); err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("log in to mysqld: %w", err)
	}
	return session, nil
}

// TestLogin logs in to the server with an account, and disconnects.
func (c *Client) TestLogin(ctx context.Context, user, password string) error {
	connector, err := mysql.NewConnector(socketConfig(c.Socket(), user, password))
	if err != nil {
		return fmt.Errorf("log in as %s: %w", user, err)
	}
	conn, err := connector.Connect(ctx)
	if err != nil {
		return fmt.Errorf("log in as %s: %w", user, err)
	}
	return conn.Close()
}

// Exec runs a statement. Only ctx limits its duration. If the statement is then waiting for a lock, Exec kills it:
// it would otherwise block the sessions behind it, and take effect at an arbitrary time.
func (c *Client) Exec(ctx context.Context, what, query string, args ...any) error {
	id, err := c.execIdentified(ctx, query, args)
	if err == nil {
		return nil
	}
	if id != 0 && ctx.Err() != nil {
		c.endIfQueued(context.WithoutCancel(ctx), id)
	}
	return fmt.Errorf("%s: %w", what, err)
}

// execIdentified runs a statement, and returns the ID of its connection, or 0 if the statement was not sent.
func (c *Client) execIdentified(ctx context.Context, query string, args []any) (id uint32, err error) {
	conn, err := c.db.Conn(ctx)
	if err != nil {
		return 0, err
	}
	defer conn.Close() //nolint:errcheck // it only returns the connection to the pool
	if err := conn.QueryRowContext(ctx, "SELECT CONNECTION_ID()").Scan(&id); err != nil {
		return 0, err
	}
	if changesGlobals(query) {
		c.globals.begin()
		defer func() { c.globals.end(err) }()
	}
	_, err = conn.ExecContext(ctx, query, args...)
	return id, err
}

// endIfQueued kills a session of the agent if it waits for a lock. That fails only if the server is down or hangs.
func (c *Client) endIfQueued(ctx context.Context, id uint32) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	sessions := Sessions{Client: c}
	if queued, _ := sessions.Where(ctx, fmt.Sprintf("id = %d AND %s AND %s", id, IsAgentSession, WaitsForLock)); len(queued) > 0 {
		_ = sessions.End(ctx, uint64(id))
	}
}

// QueryRow scans the single row of a query, which must finish within QueryTimeout. It uses
// table.Inspect, so it is also safe for queries of the process list.
func (c *Client) QueryRow(ctx context.Context, what, query string, into ...any) error {
	ctx, cancel := context.WithTimeout(ctx, QueryTimeout)
	defer cancel()
	found := false
	err := table.Inspect(ctx, c.db, query, nil, func(rows *sql.Rows) error {
		if found {
			return nil
		}
		found = true
		return rows.Scan(into...)
	})
	if err == nil && !found {
		err = sql.ErrNoRows
	}
	if err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

// Ping checks that the server responds.
func (c *Client) Ping(ctx context.Context) error {
	var x int
	return c.QueryRow(ctx, "ping mysqld", "SELECT 1", &x)
}

// GTIDExecuted returns the set of transactions committed in the storage engine, in MySQL's text
// form without whitespace. If the replica has committed several transactions as one batch, the set
// includes all of their GTIDs, even those that are not in gtid_executed yet.
func (c *Client) GTIDExecuted(ctx context.Context) (string, error) {
	set, _, err := c.ExecutedInBatches(ctx)
	if err != nil {
		return "", err
	}
	return set.String(), nil
}

// ExecutedSet is like GTIDExecuted, but returns the parsed set. The caller may change it.
func (c *Client) ExecutedSet(ctx context.Context) (*gtid.Set, error) {
	set, _, err := c.ExecutedInBatches(ctx)
	return set, err
}

// ExecutedInBatches is like ExecutedSet, and also returns the GTIDs that gtid_executed still lacks.
func (c *Client) ExecutedInBatches(ctx context.Context) (all, missing *gtid.Set, err error) {
	return c.batches.Executed(func() (*gtid.Set, error) {
		value := parsedSet{parser: &c.executed}
		err := c.QueryRow(ctx, "read gtid_executed", "SELECT @@GLOBAL.gtid_executed", &value)
		return value.set, err
	})
}

// parsedSet scans a GTID set without copying its text.
type parsedSet struct {
	parser *gtid.Parser
	set    *gtid.Set
}

// Scan implements sql.Scanner.
func (p *parsedSet) Scan(value any) (err error) {
	text, ok := value.([]byte)
	if !ok {
		return fmt.Errorf("parse GTID set: unexpected type %T", value)
	}
	p.set, err = p.parser.Parse(text)
	return err
}

// ServerUUID returns the server's own UUID, under which it writes GTIDs.
func (c *Client) ServerUUID(ctx context.Context) (string, error) {
	var uuid string
	err := c.QueryRow(ctx, "read server_uuid", "SELECT @@GLOBAL.server_uuid", &uuid)
	return uuid, err
}

// ReadOnly reports whether super_read_only is set and in effect. It also checks read_only: while
// SET GLOBAL super_read_only = ON is still waiting for commits, the server already shows
// super_read_only as ON, but read_only as OFF.
func (c *Client) ReadOnly(ctx context.Context) (bool, error) {
	var on bool
	err := c.QueryRow(ctx, "read super_read_only", "SELECT @@GLOBAL.super_read_only AND @@GLOBAL.read_only", &on)
	return on, err
}

// Flush makes all transactions that were committed before the call durable, including their GTIDs.
// It returns a GTID set whose transactions are sure to survive a power failure: the executed set
// from just before the flush. Flush waits for the disk, but not for semi-sync acknowledgements.
func (s *Admin) Flush(ctx context.Context) (executed *gtid.Set, err error) {
	if executed, err = s.ExecutedSet(ctx); err != nil {
		return nil, err
	}
	if err := s.SyncRedoLog(ctx); err != nil {
		return nil, err
	}
	return executed, nil
}

// SyncRedoLog makes committed changes durable, by syncing InnoDB's redo log. Changes that were made with
// sql_log_bin = 0 need this: they are not in the replicated log, so nothing could restore them
// after a power failure.
func (c *Client) SyncRedoLog(ctx context.Context) error {
	return c.Exec(ctx, "flush the engine's log", "FLUSH LOCAL ENGINE LOGS")
}

// AnyReadOnly reports whether read_only or super_read_only is set, or is cleared only for a local write of a replica.
func (c *Client) AnyReadOnly(ctx context.Context) (bool, error) {
	var on bool
	before := c.seemsWritable.Load()
	err := c.QueryRow(ctx, "read super_read_only", "SELECT @@GLOBAL.super_read_only OR @@GLOBAL.read_only", &on)
	return on || before%2 == 1 || c.seemsWritable.Load() != before, err
}

// Session opens a dedicated session as the agent. The returned function closes the session instead
// of returning it to the pool. The session's settings and state therefore never affect another user
// of the pool.
func (c *Client) Session(ctx context.Context) (session *sql.Conn, end func(), err error) {
	conn, err := c.db.Conn(ctx)
	if err != nil {
		return nil, nil, fmt.Errorf("open session: %w", err)
	}
	return conn, func() { reconnect.Discard(conn) }, nil
}

// AgentSessionVariables returns the settings of the agent's sessions. User settings in
// the option file, such as max_execution_time or autocommit, must not interrupt or change the
// agent's statements.
func AgentSessionVariables() map[string]string {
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

// RenewSessions closes the pooled sessions, so that later queries run with the current global
// variables. A session that is in use is closed too, if it is released within a second.
func (c *Client) RenewSessions() {
	c.db.SetMaxIdleConns(0)
	time.AfterFunc(time.Second, func() { c.db.SetMaxIdleConns(idleConnections) })
}

package accountdiff

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"
)

const responseTimeout = 100 * time.Second

// Error codes of MySQL.
const (
	errAccessDenied  = 1045
	errShutdown      = 1053
	errUnknownThread = 1094
	errKillDenied    = 1095
	errUnknown       = 1105
	errDeadlock      = 1213
	errInterrupted   = 1317
)

// outcome is the result of a login or a statement.
type outcome struct {
	rows []string
	err  error
}

// code returns the server's error code, or 0 if the server has sent no error.
func (o outcome) code() uint16 {
	if e, ok := errors.AsType[*mysql.MySQLError](o.err); ok {
		return e.Number
	}
	return 0
}

// says reports whether the outcome is an error with the given code, and whether its message
// contains the text.
func (o outcome) says(code uint16, text string) bool {
	return o.code() == code && strings.Contains(o.err.Error(), text)
}

// disconnected reports whether the session has ended.
func (o outcome) disconnected() bool {
	return o.err != nil && (o.code() == 0 || o.code() == errShutdown)
}

func (o outcome) String() string {
	if o.err != nil {
		return o.err.Error()
	}
	return strings.Join(append([]string{"OK"}, o.rows...), "\n\t\t")
}

// client is one connection to the cluster or to the stock server.
type client struct {
	pool       *sql.DB
	conn       *sql.Conn
	greeting   greetingRecorder
	loginID    string // CONNECTION_ID() directly after the login
	failedCall bool   // a CALL or EXECUTE has failed, and no statement has succeeded since
}

// greetingRecorder keeps the first bytes that a server sends, because the driver does not expose
// the connection ID of the handshake.
type greetingRecorder struct {
	net.Conn
	first []byte
}

func (g *greetingRecorder) Read(p []byte) (int, error) {
	n, err := g.Conn.Read(p)
	if len(g.first) < 128 {
		g.first = append(g.first, p[:n]...)
	}
	return n, err
}

// connectionID returns the connection ID from the handshake packet. The ID follows the packet
// header and the server version.
func (g *greetingRecorder) connectionID() string {
	_, rest, _ := bytes.Cut(g.first[4:], []byte{0})
	return fmt.Sprint(binary.LittleEndian.Uint32(rest))
}

// connect logs in over TCP. The client is nil if the login has failed.
func connect(ctx context.Context, address, user, password string) (*client, outcome) {
	c, cfg := &client{}, mysql.NewConfig()
	cfg.Net = "tcp"
	cfg.Addr = address
	cfg.User = user
	cfg.Passwd = password
	cfg.ReadTimeout, cfg.Logger = responseTimeout, &mysql.NopLogger{}
	cfg.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		c.greeting = greetingRecorder{Conn: conn}
		return &c.greeting, err
	}
	connector, err := mysql.NewConnector(cfg)
	if err != nil {
		return nil, outcome{err: err}
	}
	c.pool = sql.OpenDB(connector)
	if c.conn, err = c.pool.Conn(ctx); err != nil {
		c.pool.Close()
		return nil, outcome{err: err}
	}
	if c.loginID, err = c.value(ctx, "SELECT CONNECTION_ID()"); err != nil {
		c.close()
		return nil, outcome{err: err}
	}
	return c, outcome{}
}

func (c *client) close() {
	if c != nil {
		c.conn.Close()
		c.pool.Close()
	}
}

func (c *client) query(ctx context.Context, text string) outcome {
	o := collect(c.conn.QueryContext(ctx, text))
	c.failedCall = o.err != nil && (c.failedCall || strings.HasPrefix(text, "CALL ") || strings.HasPrefix(text, "EXECUTE "))
	return o
}

// value runs a query and returns its single value.
func (c *client) value(ctx context.Context, text string) (value string, err error) {
	err = c.conn.QueryRowContext(ctx, text).Scan(&value)
	return value, err
}

func collect(rows *sql.Rows, err error) (o outcome) {
	if err != nil {
		return outcome{err: err}
	}
	defer rows.Close()
	columns, err := rows.Columns()
	for err == nil && rows.Next() {
		values, targets := make([]string, len(columns)), make([]any, len(columns))
		for i := range values {
			targets[i] = &values[i]
		}
		err = rows.Scan(targets...)
		o.rows = append(o.rows, strings.Join(values, " | "))
	}
	o.err = errors.Join(err, rows.Err())
	return o
}

var literalEscaper = strings.NewReplacer(`\`, `\\`, `'`, `''`)

func literal(s string) string { return "'" + literalEscaper.Replace(s) + "'" }

// send executes a statement in the given form, for example as a prepared statement or inside a
// stored procedure. The seed becomes part of the procedure's name, so that concurrent test
// sequences use different names.
func (c *client) send(ctx context.Context, f form, text string, seed uint64) outcome {
	switch f {
	case asPrepared:
		s, err := c.conn.PrepareContext(ctx, text)
		if err != nil {
			return outcome{err: err}
		}
		defer s.Close()
		return collect(s.QueryContext(ctx))
	case asSQLPrepared:
		return c.defineAndRun(ctx, "PREPARE s FROM "+literal(text), "EXECUTE s", "DEALLOCATE PREPARE s")
	case inDynamicRoutine:
		return c.query(ctx, "CALL routines.run("+literal(text)+")")
	case inRoutine:
		name := fmt.Sprint("routines.p", seed)
		return c.defineAndRun(ctx, "CREATE PROCEDURE "+name+"() "+text, "CALL "+name, "DROP PROCEDURE "+name)
	}
	return c.query(ctx, text)
}

// defineAndRun executes the statements define, run and drop. It returns the first failed outcome, or
// else the outcome of run.
func (c *client) defineAndRun(ctx context.Context, define, run, drop string) outcome {
	if o := c.query(ctx, define); o.err != nil {
		return o
	}
	o := c.query(ctx, run)
	if dropped := c.query(ctx, drop); dropped.err != nil && o.err == nil {
		return dropped
	}
	return o
}

package proxy

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// reviewQuery is how the general query log begins the query of account.PasswordHashes.
const reviewQuery = "Query SELECT plugin, user, CAST(authentication_string AS BINARY)"

// verificationQuery matches the queries with which the followers verify a changed account, about a
// second after the change.
var verificationQuery = regexp.MustCompile(`^Query SELECT CAST\(t\..* FROM mysql\.\w+ t WHERE `)

// usage is what mysqld has recorded for one account.
type usage struct {
	commands       []string // of the account's sessions; a login counts as one
	lookups        []string // statements of the node's own sessions that name the account, except those of background work
	reviews        []string // comparisons of a member's password cache with the account, which run in the background
	received, sent int      // bytes of the account's open session
}

func (u usage) since(earlier usage) usage {
	return usage{
		commands: u.commands[len(earlier.commands):],
		lookups:  u.lookups[len(earlier.lookups):],
		reviews:  u.reviews[len(earlier.reviews):],
		received: u.received - earlier.received,
		sent:     u.sent - earlier.sent,
	}
}

func (u usage) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "received %d bytes, and sent %d", u.received, u.sent)
	for _, command := range u.commands {
		fmt.Fprintf(&b, "\n  %.160s", command)
	}
	for _, lookup := range slices.Concat(u.lookups, u.reviews) {
		fmt.Fprintf(&b, "\n  in a session of the node: %.300s", lookup)
	}
	return b.String()
}

// meter reads usage from the general query log and the session status of one mysqld.
type meter struct{ db *sql.DB }

func startMeter(t *testing.T, n *drill.Node) meter {
	t.Helper()
	db := fixture.OpenSocket(t, n)
	t.Cleanup(func() { _ = db.Close() })
	_, err := db.ExecContext(t.Context(), "SET SESSION sql_log_off = ON, GLOBAL log_output = 'TABLE', GLOBAL general_log = ON")
	fixture.NoError(t, err)
	return meter{db}
}

// read returns the usage of an account that has one session.
func (m meter) read(t *testing.T, user string) usage {
	t.Helper()
	// mysqld counts the bytes of a response after it has sent them, but before the session is idle.
	m.awaitSessions(t, user, "Sleep")
	u := m.logged(t, user)
	const query = `SELECT variable_value FROM performance_schema.status_by_thread JOIN performance_schema.threads USING (thread_id)
		WHERE processlist_user = ? AND variable_name = ?`
	fixture.NoError(t, m.db.QueryRowContext(t.Context(), query, user, "Bytes_received").Scan(&u.received))
	fixture.NoError(t, m.db.QueryRowContext(t.Context(), query, user, "Bytes_sent").Scan(&u.sent))
	return u
}

// awaitSessions waits until the current commands of an account's sessions are the given list.
func (m meter) awaitSessions(t *testing.T, user, want string) {
	t.Helper()
	const query = "SELECT IFNULL(GROUP_CONCAT(processlist_command), '') FROM performance_schema.threads WHERE processlist_user = ?"
	testenv.EventuallyNil(t, "the sessions of "+user, func() error {
		var got string
		fixture.NoError(t, m.db.QueryRowContext(t.Context(), query, user).Scan(&got))
		if got != want {
			return fmt.Errorf("their commands are %q, want %q", got, want)
		}
		return nil
	})
}

// logged returns the usage of an account without the bytes, which mysqld forgets when a session ends.
func (m meter) logged(t *testing.T, user string) usage {
	t.Helper()
	rows, err := table.Records[map[string]string](t.Context(), m.db, "SELECT thread_id, command_type, argument FROM mysql.general_log")
	fixture.NoError(t, err)
	var u usage
	var sessions []string
	for _, row := range rows {
		text := row["command_type"] + " " + strings.Join(strings.Fields(row["argument"]), " ")
		if strings.HasPrefix(text, "Connect "+user+"@") {
			sessions = append(sessions, row["thread_id"])
		}
		switch {
		case slices.Contains(sessions, row["thread_id"]):
			u.commands = append(u.commands, text)
		case verificationQuery.MatchString(text):
		case strings.Contains(text, user) && strings.HasPrefix(text, reviewQuery):
			u.reviews = append(u.reviews, text)
		case strings.Contains(text, user):
			u.lookups = append(u.lookups, text)
		}
	}
	return u
}

// meteredClient is a client with an account of its own, so that its usage excludes all other work.
type meteredClient struct {
	meter            meter
	user             string
	network, address string
}

const meteredPassword = "Metered-password-1"

// meteredSession is a connection without a pool, which could send commands of its own.
type meteredSession struct {
	t    *testing.T
	conn driver.Conn
}

func (c meteredClient) connect(t *testing.T) meteredSession {
	t.Helper()
	config := mysql.NewConfig()
	config.User = c.user
	config.Passwd = meteredPassword
	config.Net = c.network
	config.Addr = "server:3306" // the login contains the host, so all clients use the same name
	config.DialFunc = func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, c.network, c.address)
	}
	connector, err := mysql.NewConnector(config)
	fixture.NoError(t, err)
	conn, err := connector.Connect(t.Context())
	fixture.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return meteredSession{t, conn}
}

// measureConnection returns the usage of a whole session. The bytes exclude COM_QUIT.
func (c meteredClient) measureConnection(t *testing.T, work func(meteredSession)) usage {
	t.Helper()
	before := c.meter.logged(t, c.user)
	s := c.connect(t)
	work(s)
	open := c.meter.read(t, c.user)
	c.disconnect(s)
	all := c.meter.logged(t, c.user)
	all.received, all.sent = open.received, open.sent
	return all.since(before)
}

// visit runs one statement in a new session.
func (c meteredClient) visit(t *testing.T) {
	t.Helper()
	s := c.connect(t)
	s.exec("DO 1")
	c.disconnect(s)
}

// measureStep returns the usage of the function that prepare returns, in an established session.
func (c meteredClient) measureStep(t *testing.T, prepare func(meteredSession) func()) usage {
	t.Helper()
	s := c.connect(t)
	defer c.disconnect(s)
	s.exec("SET NAMES utf8mb4")
	step := prepare(s)
	before := c.meter.read(t, c.user)
	step()
	return c.meter.read(t, c.user).since(before)
}

func (c meteredClient) disconnect(s meteredSession) {
	s.t.Helper()
	fixture.NoError(s.t, s.conn.Close())
	c.meter.awaitSessions(s.t, c.user, "")
}

func (s meteredSession) exec(statements ...string) {
	s.t.Helper()
	for _, statement := range statements {
		_, err := s.conn.(driver.ExecerContext).ExecContext(s.t.Context(), statement, nil)
		fixture.NoError(s.t, err)
	}
}

// prepare prepares a statement with one parameter, and returns a function that executes it.
func (s meteredSession) prepare(statement string) func() {
	s.t.Helper()
	prepared, err := s.conn.Prepare(statement)
	fixture.NoError(s.t, err)
	return func() {
		_, err := prepared.(driver.StmtExecContext).ExecContext(s.t.Context(), []driver.NamedValue{{Ordinal: 1, Value: int64(1)}})
		fixture.NoError(s.t, err)
	}
}

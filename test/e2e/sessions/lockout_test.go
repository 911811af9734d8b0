package sessions

import (
	"errors"
	"fmt"
	"io"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/client"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

const (
	rightPassword = "Right-12345"
	wrongPassword = "mistyped"
	tracksLogins  = " IDENTIFIED BY '" + rightPassword + "' FAILED_LOGIN_ATTEMPTS 3 PASSWORD_LOCK_TIME UNBOUNDED"
)

// lockoutTest sends each statement and login to both a cluster and a stock server.
type lockoutTest struct {
	*testing.T

	cluster *drill.Cluster
	stock   *mysqltest.Server
}

// compareLockouts spreads failed logins over the nodes. Every port must respond as one server does.
func compareLockouts(t *testing.T, c *drill.Cluster, stock *mysqltest.Server) {
	testenv.NeedsClientAddresses(t)
	x := lockoutTest{t, c, stock}
	x.exec("CREATE USER visitor IDENTIFIED BY '" + rightPassword + "'")
	x.compareStatements()
	x.compareCounting()
	x.compareLockTime()
	x.compareResetAfterRestart()

	x.exec("CREATE USER kept" + tracksLogins)
	session, err := fixture.OpenAs(t, c.Nodes[0].RW, "kept", rightPassword).Conn(t.Context())
	fixture.NoError(t, err)
	defer session.Close()
	x.spread("kept", wrongPassword)
	fixture.MustRun(t, t.Context(), c, "switchover")
	x.everywhere("kept")
	if _, err := session.ExecContext(t.Context(), "DO 1"); err != nil {
		t.Errorf("an open session of the blocked account: %v", err)
	}
	x.exec("ALTER USER kept ACCOUNT UNLOCK")
	x.everywhere("kept")
}

func (x lockoutTest) compareStatements() {
	for i, statements := range []string{
		"ALTER USER $ ACCOUNT UNLOCK", "ALTER USER visitor, $ PASSWORD_LOCK_TIME 2", "ALTER USER $ FAILED_LOGIN_ATTEMPTS 3", "FLUSH PRIVILEGES",
		"ALTER USER $ IDENTIFIED BY '" + rightPassword + "'", "ALTER USER $ COMMENT 'x'; GRANT PROCESS ON *.* TO $", "ALTER USER $ ACCOUNT LOCK",
		"DROP USER $; CREATE USER $" + tracksLogins, "RENAME USER $ TO $@'127.%'", "CREATE USER $@'127.%'" + tracksLogins,
		"CREATE USER $@'10.%'; ALTER USER $@'10.%' ACCOUNT UNLOCK",
	} {
		user := fmt.Sprint("blocked", i)
		x.exec("CREATE USER " + user + tracksLogins)
		x.spread(user, wrongPassword)
		x.exec(strings.ReplaceAll(statements, "$", user))
		x.spread(user, rightPassword)
	}
}

func (x lockoutTest) compareCounting() {
	nodes := x.cluster.Nodes
	x.exec("CREATE USER reset_count" + tracksLogins + "; CREATE USER changed" + tracksLogins + "; CREATE USER 'zoé'" + tracksLogins +
		"; CREATE USER secure" + tracksLogins + "; ALTER USER secure REQUIRE SSL")
	for i, password := range []string{wrongPassword, wrongPassword, rightPassword, wrongPassword, wrongPassword, wrongPassword} {
		x.compare(nodes[i%len(nodes)].RO, attempt{user: "reset_count", password: password})
	}
	x.spread("secure", rightPassword)
	for _, n := range nodes {
		x.compare(n.RO, attempt{user: "changed", changes: true})
		x.compare(n.RO, attempt{user: "zo\xe9", password: wrongPassword, latin1: true})
	}
	x.spread("'changed'", rightPassword)
	x.spread("zoé", rightPassword)
}

// compareLockTime blocks an account in the master's server itself.
func (x lockoutTest) compareLockTime() {
	x.exec("CREATE USER timed" + tracksLogins + "; ALTER USER timed PASSWORD_LOCK_TIME 2")
	for _, n := range x.cluster.Nodes {
		x.compare(n.RW, attempt{user: "timed", password: wrongPassword})
	}
	x.everywhere("timed")
	x.exec("ALTER USER timed ACCOUNT UNLOCK")
	x.spread("timed", rightPassword)
}

// compareResetAfterRestart logs in correctly at a node that has lost its counts.
func (x lockoutTest) compareResetAfterRestart() {
	x.exec("CREATE USER restarted" + tracksLogins)
	master, err := x.cluster.Master(x.Context())
	fixture.NoError(x.T, err)
	followers := slices.DeleteFunc(slices.Clone(x.cluster.Nodes), func(n *drill.Node) bool { return n == master })
	wrong, right := attempt{user: "restarted", password: wrongPassword}, attempt{user: "restarted", password: rightPassword}
	x.compare(master.RW, wrong)
	x.compare(master.RW, wrong)
	fixture.NoError(x.T, errors.Join(followers[0].Stop(x.Context()), followers[0].Start()))
	fixture.NoError(x.T, x.cluster.WaitHealthy(x.Context()))
	x.compare(followers[0].RO, right)
	x.compare(followers[1].RO, wrong)
	x.compare(master.RW, right)
}

func (x lockoutTest) exec(statements string) {
	db := sessionTarget(x.T, x.cluster, readWritePort).DB
	for text := range strings.SplitSeq(statements, "; ") {
		x.stock.Exec(x, text)
		_, err := db.ExecContext(x.Context(), text)
		fixture.NoError(x.T, err)
	}
	var executed string
	fixture.NoError(x.T, db.QueryRowContext(x.Context(), "SELECT @@gtid_executed").Scan(&executed))
	for _, n := range x.cluster.Nodes {
		fixture.NoError(x.T, fixture.CheckValue(x.cluster, n, "SELECT WAIT_FOR_EXECUTED_GTID_SET('"+executed+"', 60)", "0"))
	}
}

// spread logs in once at each node's server.
func (x lockoutTest) spread(user, password string) {
	for _, n := range x.cluster.Nodes {
		x.compare(n.RO, attempt{user: user, password: password})
	}
}

func (x lockoutTest) everywhere(user string) {
	for _, n := range x.cluster.Nodes {
		x.compare(n.RW, attempt{user: user, changes: true})
		for _, address := range []string{n.RW, n.RO, n.Split} {
			x.compare(address, attempt{user: user, password: rightPassword})
		}
	}
}

func (x lockoutTest) compare(address string, a attempt) {
	want, got := a.result(x.T, x.stock.Addr), a.result(x.T, address)
	if got != want {
		x.Errorf("%+v at %s: %s; the stock server: %s", a, address, got, want)
	}
}

type attempt struct {
	user, password string
	latin1         bool
	changes        bool // with COM_CHANGE_USER, and without a password
}

// varying matches the client's name, and the remaining days, which change at midnight.
var varying = regexp.MustCompile(`for user '.*'@'[^']*'|\([12] day`)

func (a attempt) result(t *testing.T, address string) string {
	conn, err := net.Dial("tcp", address)
	fixture.NoError(t, err)
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	err = a.run(client.New(conn, client.Options{}))
	if e, ok := errors.AsType[*wire.Error](err); ok {
		return fmt.Sprint(e.Code, " ", e.State, " ", varying.ReplaceAllString(e.Message, ""))
	}
	fixture.NoError(t, err)
	return "accepted"
}

func (a attempt) run(c *client.Conn) error {
	const latin1 = 8
	cfg := client.Config{User: a.user, Password: a.password, Collation: wire.CharsetUTF8MB4}
	if a.latin1 {
		cfg.Collation = latin1
	}
	if a.changes {
		cfg.User, cfg.Password = "visitor", rightPassword
	}
	if err := c.Handshake(cfg); err != nil || !a.changes {
		return err
	}
	command := slices.Concat([]byte{wire.ComChangeUser}, []byte(a.user), []byte{0, 0, 0, cfg.Collation, 0}, []byte(wire.CachingSHA2+"\x00"))
	if err := c.Send(command); err != nil {
		return err
	}
	if p, err := c.ReadPacket(); err != nil || p[0] != wire.MarkEOF {
		return err
	}
	if _, err := c.NetConn().Write(wire.AppendPacket(nil, 2, []byte{0})); err != nil { // responds to the authentication switch
		return err
	}
	head := make([]byte, wire.HeaderSize)
	if _, err := io.ReadFull(c.NetConn(), head); err != nil {
		return err
	}
	payload, err := io.ReadAll(io.LimitReader(c.NetConn(), int64(wire.PayloadLen(head))))
	if e, _ := wire.ParseError(payload); e != nil {
		return e
	}
	return err
}

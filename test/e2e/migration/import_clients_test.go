package migration

import (
	"context"
	"database/sql"
	"fmt"
	"net"
	"strings"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// withBalancer is a configuration fragment with which a test can choose the address of a client.
const withBalancer = "[proxy]\ntrusted_proxies = \"127.0.0.5/32\"\n"

// logsIn connects to the read-write port as a client with the given address and TLS mode. The
// session's account and TLS version on the source, or else the error, must contain want.
func (m importFixture) logsIn(user, address, tlsMode, want string) {
	m.t.Helper()
	config := mysql.NewConfig()
	config.User, config.Passwd = user, "secret-2"
	config.TLSConfig = tlsMode
	config.DialFunc = func(ctx context.Context, _, _ string) (net.Conn, error) {
		balancer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 5)}}
		c, err := balancer.DialContext(ctx, "tcp", m.c.Nodes[0].RW)
		if err == nil {
			_, err = fmt.Fprintf(c, "PROXY TCP4 %s 127.0.0.1 40000 3306\r\n", address)
		}
		return c, err
	}
	connector, err := mysql.NewConnector(config)
	fixture.NoError(m.t, err)
	db := sql.OpenDB(connector)
	defer db.Close()
	var got string
	const query = "SELECT CONCAT(CURRENT_USER(), ' ', variable_value) FROM performance_schema.session_status WHERE variable_name = 'Ssl_version'"
	err = db.QueryRow(query).Scan(&got)
	if !strings.Contains(fmt.Sprint(got, err), want) {
		m.t.Errorf("%s from %s with tls=%s: got %q, %v; want %q", user, address, tlsMode, got, err, want)
	}
}

// checkRelayedLogins checks that sessions reach the source with TLS, and that neither the node's
// TLS nor its address admits a client that the source would refuse.
func (m importFixture) checkRelayedLogins() {
	m.t.Helper()
	const (
		password = " IDENTIFIED BY 'secret-2'"
		client   = "10.1.2.3"
		denied   = "Error 1045"
	)
	m.source.exec("CREATE USER anywhere"+password, "CREATE USER secure"+password+" REQUIRE SSL", "CREATE USER near@'127.0.0.1'"+password,
		"CREATE USER twin@'10.1.%'"+password)
	var hash string
	fixture.NoError(m.t, m.source.DB.QueryRow("SELECT HEX(authentication_string) FROM mysql.user WHERE user = 'twin'").Scan(&hash))
	m.source.exec("CREATE USER twin@'127.0.0.1' IDENTIFIED WITH caching_sha2_password AS 0x" + hash)
	m.logsIn("anywhere", client, "false", "anywhere@% TLS")
	m.logsIn("secure", client, "skip-verify", "secure@% TLS")
	m.logsIn("secure", client, "false", denied)
	m.logsIn("near", client, "skip-verify", denied)
	m.logsIn("twin", client, "false", "twin@127.0.0.1 TLS")
	m.logsIn("twin", "10.2.2.3", "false", denied)
	m.source.exec("GRANT SELECT ON shop.* TO twin@'127.0.0.1'")
	m.logsIn("twin", client, "false", denied)
	m.source.exec("SET GLOBAL require_secure_transport = ON")
	m.logsIn("anywhere", client, "false", "Error 3159")
	m.logsIn("anywhere", client, "skip-verify", "anywhere@% TLS")
	m.source.exec("SET GLOBAL require_secure_transport = OFF")
}

package failover

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// session is one connection, on which a test expects specific results.
type session struct {
	t    *testing.T
	ctx  context.Context
	conn *sql.Conn
}

func openSession(t *testing.T, ctx context.Context, addr, user, password string) session {
	t.Helper()
	conn, err := fixture.OpenAs(t, addr, user, password).Conn(ctx)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return session{t, ctx, conn}
}

func (s session) exec(statements ...string) {
	s.t.Helper()
	for _, statement := range statements {
		if _, err := s.conn.ExecContext(s.ctx, statement); err != nil {
			s.t.Fatalf("%s: %v", statement, err)
		}
	}
}

func (s session) expect(expressions, want string) {
	s.t.Helper()
	var got string
	if err := s.conn.QueryRowContext(s.ctx, "SELECT CONCAT_WS(' ', "+expressions+")").Scan(&got); err != nil || got != want {
		s.t.Errorf("%s: got %q, %v; want %q", expressions, got, err, want)
	}
}

func (s session) refused(statement string, code uint16, text string) {
	s.t.Helper()
	if _, err := s.conn.ExecContext(s.ctx, statement); !isError(err, code, text) {
		s.t.Errorf("%s: got %v, want error %d with %q", statement, err, code, text)
	}
}

func isError(err error, code uint16, text string) bool {
	e, ok := errors.AsType[*mysql.MySQLError](err)
	return ok && e.Number == code && strings.Contains(e.Message, text)
}

const (
	webPassword      = "Web-12345"
	validatePassword = "COMPONENT 'file://component_validate_password'"
)

// globalVariables changes settings with SET GLOBAL, on the master and through another node, before
// and after a switchover.
func globalVariables(t *testing.T, c *drill.Cluster) {
	ctx := fixture.Timeout(t, 2*time.Minute)
	fixture.RequireConverged(t, c)
	m, err := c.Master(ctx)
	if err != nil {
		t.Fatal(err)
	}
	other := c.Nodes[m.ID%3]
	direct, forwarded := openSession(t, ctx, m.RW, c.User, c.Password), openSession(t, ctx, other.RW, c.User, c.Password)
	direct.exec("CREATE USER web IDENTIFIED BY '" + webPassword + "'")
	forwarded.exec("SET @t = 0.25", "SET GLOBAL long_query_time = @t * 2, @@PERSIST.local_infile = OFF, time_zone = '+02:00'")
	forwarded.expect("@@GLOBAL.long_query_time, @@GLOBAL.local_infile, @@GLOBAL.time_zone", "0.500000 0 +02:00")
	const persisted = "(SELECT GROUP_CONCAT(variable_name, '=', variable_value ORDER BY variable_name) FROM performance_schema.persisted_variables " +
		"WHERE variable_name IN ('long_query_time', 'local_infile', 'time_zone', 'event_scheduler'))"
	forwarded.expect(persisted, "local_infile=OFF,long_query_time=0.5,time_zone=+02:00")
	direct.exec("SET GLOBAL collation_server = utf8mb4_bin", "SET GLOBAL character_set_server = latin1")
	direct.expect("@@GLOBAL.character_set_server, @@GLOBAL.collation_server", "latin1 latin1_swedish_ci")
	direct.exec("SET GLOBAL character_set_server = utf8")
	direct.expect("@@GLOBAL.collation_server", "utf8mb3_general_ci")
	direct.exec("SET GLOBAL character_set_server = DEFAULT")
	direct.expect("@@GLOBAL.character_set_server, @@GLOBAL.collation_server", "utf8mb4 utf8mb4_0900_ai_ci")
	direct.exec("SET GLOBAL local_infile = DEFAULT, time_zone = DEFAULT, event_scheduler = OFF")
	direct.expect("@@GLOBAL.local_infile, @@GLOBAL.time_zone, @@GLOBAL.event_scheduler", "1 SYSTEM OFF")
	direct.expect(persisted, "event_scheduler=OFF,long_query_time=0.5")
	direct.exec("RESET PERSIST event_scheduler")
	direct.refused("SET GLOBAL join_buffer_size = 1000001", 1227, "would use 999936")
	forwarded.refused("SET GLOBAL group_concat_max_len = 0", 1227, "its range is 4 to")
	direct.expect("@@GLOBAL.group_concat_max_len", "1024")
	direct.refused("SET GLOBAL innodb_io_capacity = 4000000000", 1227, "would exceed innodb_io_capacity_max")
	const cpuCounters = "(SELECT MAX(status = 'enabled') FROM information_schema.innodb_metrics WHERE subsystem = 'cpu')"
	for range 2 { // setting these variables triggers an action, so the same assignment must work twice
		forwarded.exec("SET GLOBAL innodb_monitor_enable = 'module_cpu'")
		forwarded.expect(cpuCounters, "1")
		forwarded.exec("SET GLOBAL innodb_monitor_disable = 'module_cpu'")
		forwarded.expect(cpuCounters, "0")
	}
	direct.refused("SET GLOBAL innodb_monitor_enable = 'no_such_counter'", 1231, "no_such_counter")
	refusedGlobals(direct)
	web := openSession(t, ctx, other.RW, "web", webPassword)
	web.refused("SET GLOBAL long_query_time = 1", 1227, "SYSTEM_VARIABLES_ADMIN")
	web.refused("FLUSH PRIVILEGES", 1227, "RELOAD")
	direct.exec("GRANT RELOAD ON *.* TO web")
	web.exec("FLUSH PRIVILEGES", "PREPARE s FROM 'flush local privileges'", "EXECUTE s")
	direct.exec("REVOKE RELOAD ON *.* FROM web")
	web.refused("EXECUTE s", 1227, "RELOAD")
	web.refused("INSTALL "+validatePassword, 1227, "SYSTEM_VARIABLES_ADMIN")
	openSession(t, ctx, other.RO, c.User, c.Password).refused("SET GLOBAL long_query_time = 1", 1227, "read-write port")
	if log, err := os.ReadFile(filepath.Join(filepath.Dir(fixture.MysqldDir(m)), "actions.log")); !strings.Contains(string(log), `"account `+c.User) {
		t.Errorf("the action log has %q, %v", log, err)
	}
	forwarded.exec("INSTALL "+validatePassword, "SET GLOBAL validate_password.length = 40")

	var prepared []*sql.Stmt
	for _, s := range []session{direct, forwarded} {
		stmt, err := s.conn.PrepareContext(ctx, "SET GLOBAL long_query_time = @@GLOBAL.long_query_time + ?")
		if err != nil {
			t.Fatal(err)
		}
		defer stmt.Close()
		prepared = append(prepared, stmt)
	}
	for round, want := range []string{"2.500000", "4.500000"} {
		if round > 0 { // after the switchover, the local session is forwarded, and vice versa
			if out, err := c.Run(ctx, "switchover", "--to", fmt.Sprint(other.ID)); err != nil {
				t.Fatal(out, err)
			}
		}
		direct.refused("CREATE USER weak IDENTIFIED BY '"+webPassword+"'", 1819, "")
		for _, stmt := range prepared {
			if _, err := stmt.ExecContext(ctx, 1); err != nil {
				t.Fatal(err)
			}
		}
		forwarded.expect("@@GLOBAL.long_query_time, @t", want+" 0.25")
	}
	fullConnections(t, ctx, c, m, forwarded)
	passwordPolicySparesNodes(t, ctx, c, forwarded)
	interruptedChange(t, ctx, c, other, direct, forwarded)
	openSession(t, ctx, m.RW, c.User, c.Password).exec("UNINSTALL "+validatePassword,
		"RESET PERSIST long_query_time", "RESET PERSIST validate_password.length", "DROP USER web, weak")
}

func refusedGlobals(s session) {
	s.refused("SET GLOBAL long_query_time = 1, sync_binlog = 1", 1227, "engine.strict_flush")
	s.refused("SET GLOBAL rpl_semi_sync_source_enabled = DEFAULT", 1227, "safety")
	s.refused("SET GLOBAL super_read_only = ON", 1227, "phxsql read-only")
	s.refused("SET GLOBAL init_connect = 'DO 1'", 1227, "phxsql config set")
	s.refused("SET GLOBAL long_query_time = 1, SESSION long_query_time = 1", 1227, "of its own")
	s.refused("SET GLOBAL back_log = 7", 1238, "phxsql config set")
	s.refused("SET GLOBAL slow_query_log = perhaps", 1231, "slow_query_log")
	s.refused("SET GLOBAL long_query_time = @unset", 1231, "NULL")
	s.refused("SET GLOBAL no_such_thing = 1", 1193, "no_such_thing")
	s.refused("RESET PERSIST wait_timeout", 3615, "wait_timeout")
	s.expect("@@GLOBAL.long_query_time", "0.500000")
}

// passwordPolicySparesNodes checks that a strict validate_password policy does not disrupt the
// cluster itself. 'phxsql account rotate' must still change the passwords of the agents' accounts.
// Also, if the policy is lifted just long enough to create a user without a password, every
// follower must apply that CREATE USER, including a former master.
func passwordPolicySparesNodes(t *testing.T, ctx context.Context, c *drill.Cluster, admin session) {
	if out, err := c.Run(ctx, "account", "rotate"); err != nil {
		t.Fatal(out, err)
	}
	admin.exec("UNINSTALL "+validatePassword, "CREATE USER weak", "INSTALL "+validatePassword)
	fixture.RequireConverged(t, c)
}

// interruptedChange kills the master while it executes a SET GLOBAL for a client of another node.
// That node's proxy must return an error instead of repeating the statement on the new master. The
// killed node must also be able to restart, although a strict validate_password policy is active.
func interruptedChange(t *testing.T, ctx context.Context, c *drill.Cluster, master *drill.Node, forwarded, other session) {
	result := make(chan error, 1)
	go func() {
		_, err := forwarded.conn.ExecContext(ctx, "SET GLOBAL long_query_time = 7 + SLEEP(3)")
		result <- err
	}()
	if err := drill.Eventually(ctx, func() error {
		return other.conn.QueryRowContext(ctx, "SELECT id FROM information_schema.processlist WHERE state = 'User sleep'").Scan(new(int))
	}); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(master.KillAll(), master.Start(), c.WaitServing(ctx)); err != nil {
		t.Fatal(err)
	}
	if err := <-result; !isError(err, 1053, "not repeated") {
		t.Errorf("the interrupted statement returned %v", err)
	}
}

// fullConnections raises max_connections, and opens sessions through a follower until the limit is
// reached. It then lowers the limit below the number of open sessions. The connections that are
// reserved for the administrator and the node must remain available.
func fullConnections(t *testing.T, ctx context.Context, c *drill.Cluster, follower *drill.Node, admin session) {
	admin.exec("SET GLOBAL max_connections = 60")
	admin.expect("@@max_connections", "60")
	web := fixture.OpenAs(t, follower.RW, "web", webPassword)
	defer web.Close()
	for open := 0; ; open++ {
		conn, err := web.Conn(ctx)
		if err != nil || open == 60 {
			if !isError(err, 1040, "Too many connections") || open < 50 {
				t.Fatalf("with %d sessions: %v", open, err)
			}
			break
		}
		defer conn.Close()
	}
	for _, n := range c.Nodes {
		db := fixture.OpenAs(t, n.RW, c.User, c.Password)
		if err := errors.Join(db.PingContext(ctx), db.Close()); err != nil {
			t.Errorf("the administrator cannot log in through node %d: %v", n.ID, err)
		}
	}
	admin.exec("SET GLOBAL max_connections = DEFAULT")
	const serverLimit = "(SELECT variable_value FROM performance_schema.global_variables WHERE variable_name = 'max_connections')"
	admin.expect(serverLimit+" >= 60 + 16", "1") // the node's reserved connections are still free
}

package migration

import (
	"context"
	"database/sql"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/inventory"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/lab/netlab"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// leavingPassword replaces the password placeholders in docs/migrate/leaving.md.
const leavingPassword = "Secret-12"

// leaveCluster executes the code blocks of docs/migrate/leaving.md, on a follower and then on the
// master. The cluster is unusable afterward.
func leaveCluster(t *testing.T, c *drill.Cluster) {
	ctx := fixture.Timeout(t, 5*time.Minute)
	fixture.NoError(t, c.Exec(ctx,
		"CREATE DATABASE store", "CREATE TABLE store.t (id INT AUTO_INCREMENT PRIMARY KEY, v TEXT, FULLTEXT (v))", "INSERT INTO store.t (v) VALUES ('before')",
		"CREATE TABLE store.places (g POINT NOT NULL SRID 0, n INT, SPATIAL INDEX (g))", "INSERT INTO store.places VALUES (POINT(1, 1), 1)",
		"CREATE VIEW store.v AS SELECT id FROM store.t", "CREATE TRIGGER store.up BEFORE INSERT ON store.t FOR EACH ROW SET NEW.v = UPPER(NEW.v)",
		"CREATE EVENT store.enabled ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01' DO DELETE FROM store.t",
		"CREATE EVENT store.disabled ON SCHEDULE EVERY 1 DAY DISABLE DO DELETE FROM store.t",
		"CREATE ROLE u_role", "GRANT SELECT ON store.* TO u_role",
		"CREATE USER u_web IDENTIFIED BY '"+leavingPassword+"' DEFAULT ROLE u_role", "GRANT FLUSH_TABLES ON *.* TO u_web",
		"CREATE USER leaver IDENTIFIED BY '"+leavingPassword+"'", "GRANT RELOAD, REPLICATION SLAVE ON *.* TO leaver",
		"SET PERSIST div_precision_increment = 7"))
	fixture.MustRun(t, ctx, c, "switchover") // the new master's data directory also has state from its time as a follower
	fixture.NoError(t, c.Exec(ctx, "UPDATE store.places SET n = 2"))
	fixture.RequireConverged(t, c)
	master := fixture.Master(t, c, ctx)
	cluster := fixture.OpenAs(t, master.RW, c.User, c.Password)
	testenv.EventuallyNil(t, "the event is enabled", func() error {
		return cluster.QueryRowContext(ctx,
			"SELECT 1 FROM information_schema.events WHERE event_name = 'enabled' AND status = 'ENABLED'").Scan(new(int))
	})

	stop := leavingBlocks(t, "1.")
	cp := leavingBlocks(t, "2.")
	clean := leavingBlocks(t, "3.")
	short := leavingBlocks(t, "With a short pause")
	replica := newLeaver(t, ctx, c, fixture.OtherNode(c, master))
	replica.run(cp[0], "")
	replica.run(short[0], short[1]+short[2])
	fixture.NoError(t, c.Exec(ctx, "INSERT INTO store.t (v) VALUES ('after')"))
	want := leavingInventory(t, ctx, cluster, master.RW)
	replica.run(short[3], "")
	replica.run(strings.Replace(clean[0], "systemctl start mysql\n", "", 1), clean[1])
	replica.run(short[4], "")
	replica.check(want)

	direct := newLeaver(t, ctx, c, master)
	direct.run(stop[0], "")
	direct.run(cp[0], "")
	direct.run(clean[0], clean[1])
	direct.check(want)
}

// leavingBlocks returns the code blocks of the section whose heading begins with the given text.
func leavingBlocks(t *testing.T, heading string) (blocks []string) {
	t.Helper()
	for _, block := range testenv.Blocks(t, "../../../docs/migrate/leaving.md") {
		if strings.HasPrefix(block.Heading, heading) {
			blocks = append(blocks, block.Text)
		}
	}
	if len(blocks) == 0 {
		t.Fatalf("the section %q has no code", heading)
	}
	return blocks
}

func leavingInventory(t *testing.T, ctx context.Context, db *sql.DB, addr string) inventory.Inventory {
	t.Helper()
	facts, err := inventory.Take(ctx, db, inventory.Options{AccountPrefix: "u"},
		inventory.Rows, inventory.Definitions, inventory.Accounts, inventory.Events, inventory.Logins(addr, []string{leavingPassword, "wrong"}))
	fixture.NoError(t, err)
	return facts
}

// leaver simulates a node's machine for the commands in docs/migrate/leaving.md. It maps the paths
// in those commands to a test directory, and emulates systemctl.
type leaver struct {
	t         *testing.T
	ctx       context.Context
	c         *drill.Cluster
	node      *drill.Node
	dir, addr string
	local     *strings.Replacer
}

func newLeaver(t *testing.T, ctx context.Context, c *drill.Cluster, n *drill.Node) *leaver {
	t.Helper()
	ports, err := netlab.FreePorts(netlab.Loopback(), 1)
	fixture.NoError(t, err)
	l := &leaver{t: t, ctx: ctx, c: c, node: n, dir: fixture.TempDir(t), addr: net.JoinHostPort(netlab.Loopback(), fmt.Sprint(ports[0]))}
	master := fixture.Master(t, c, ctx).RW
	host, port, _ := net.SplitHostPort(master)
	l.local = strings.NewReplacer(
		"/var/lib/phxsql/", n.Dir()+"/", "/var/lib/", l.dir+"/", "/etc/mysql/conf.d/", l.dir+"/", "/root/", l.dir+"/",
		"chown -R mysql:", fmt.Sprint("chown -R ", os.Getuid()), "--defaults-file=cluster.cnf", fixture.ClientArgs(t, c, master)[0],
		"'cdc'", "'leaver'", "'db1'", "'"+host+"'", "3306", port, "'...'", "'"+leavingPassword+"'", "root -p", "root -p"+leavingPassword)
	fixture.NoError(t, os.Mkdir(filepath.Join(l.dir, "mysql"), 0o700))
	return l
}

// run executes a block of shell commands from the manual. The parameter input is SQL for the
// standard input of the block's last command.
func (l *leaver) run(block, input string) {
	l.t.Helper()
	script := ""
	flush := func(input string) {
		const programs = `mysql() { "$PHXSQL" engine exec -- mysql "$@"; }; mysqldump() { "$PHXSQL" engine exec -- mysqldump "$@"; }` + "\n"
		cmd := exec.CommandContext(l.ctx, "bash", "-eo", "pipefail", "-c", programs+l.local.Replace(script))
		cmd.Env = append(os.Environ(), "PHXSQL="+fixture.Program, "MYSQL_UNIX_PORT="+filepath.Join(l.dir, "sock"))
		fixture.RunWithInput(l.t, cmd, l.local.Replace(input))
		script = ""
	}
	for line := range strings.Lines(block) {
		words := strings.Fields(line)
		if !slices.Contains([]string{"systemctl", "phxsql"}, words[0]) {
			script += line
			continue
		}
		flush("")
		switch {
		case words[0] == "phxsql":
			fixture.MustRun(l.t, l.ctx, l.c, words[1:]...)
		case line == "systemctl stop phxsql\n":
			fixture.NoError(l.t, l.node.Stop(l.ctx))
		case line == "systemctl start mysql\n":
			l.start()
		default:
			l.t.Fatalf("unknown command %q", line)
		}
	}
	flush(input)
}

// start starts mysqld with the option file from the manual. It adds the options that a MySQL
// package would set, such as the data directory and the socket.
func (l *leaver) start() {
	l.t.Helper()
	host, port, _ := net.SplitHostPort(l.addr)
	socket, log := filepath.Join(l.dir, "sock"), filepath.Join(l.dir, "error.log")
	args := []string{
		"--defaults-file=" + filepath.Join(l.dir, "server.cnf"), "--datadir=" + filepath.Join(l.dir, "mysql"), "--socket=" + socket, "--log-error=" + log,
		"--bind-address=" + host, "--port=" + port, "--mysqlx=OFF", "--secure-file-priv=NULL",
	}
	if os.Geteuid() == 0 {
		args = append(args, "--user=root")
	}
	cmd := fixture.Engine.Command(l.ctx, "mysqld", args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	fixture.NoError(l.t, cmd.Start())
	l.t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	testenv.EventuallyNil(l.t, "the server in "+l.dir+" starts", func() error {
		if text, _ := os.ReadFile(log); !strings.Contains(string(text), "ready for connections") {
			return fmt.Errorf("its log has: %s", text)
		}
		return nil
	})
}

// check compares the server with the cluster, and looks for anything that remains of PhxSQL.
func (l *leaver) check(want inventory.Inventory) {
	l.t.Helper()
	db, err := sql.Open("mysql", "root:"+leavingPassword+"@unix("+filepath.Join(l.dir, "sock")+")/")
	fixture.NoError(l.t, err)
	defer db.Close()
	for _, d := range inventory.Diff(want, leavingInventory(l.t, l.ctx, db, l.addr)) {
		l.t.Error(d)
	}
	for query, want := range map[string]string{
		"SELECT GROUP_CONCAT(user) FROM mysql.user WHERE user LIKE 'phxsql%' OR user_attributes LIKE '%phxsql%'":                        "",
		"SELECT GROUP_CONCAT(routine_name) FROM information_schema.routines WHERE routine_name LIKE 'phxsql%'":                          "",
		"SELECT GROUP_CONCAT(table_name) FROM information_schema.tables WHERE CONCAT(table_schema, table_name) LIKE '%phxsql%'":         "",
		"SELECT GROUP_CONCAT(table_name) FROM information_schema.tables_extensions WHERE secondary_engine_attribute LIKE '%phxsql%'":    "",
		"SELECT GROUP_CONCAT(plugin_name) FROM information_schema.plugins WHERE plugin_library IS NOT NULL":                             "",
		"SELECT MIN(variable_name) FROM performance_schema.global_variables WHERE LOCATE('" + l.node.Dir() + "', variable_value)":       "",
		"SELECT GROUP_CONCAT(host) FROM performance_schema.replication_connection_configuration":                                        "",
		"SELECT GROUP_CONCAT(user) FROM mysql.user WHERE user IN ('leaver', 'u_web') AND reload_priv = 'Y' AND repl_slave_priv = 'Y'":   "leaver",
		"SELECT value FROM performance_schema.tls_channel_status WHERE channel = 'mysql_main' AND property = 'Enabled'":                 "Yes",
		"SELECT reload_priv FROM mysql.user WHERE user = 'u_web'":                                                                       "N",
		"SELECT CONCAT_WS(' ', @@div_precision_increment, @@sync_binlog, @@innodb_flush_log_at_trx_commit, @@disabled_storage_engines)": "7 1 1 ",
		"SELECT GROUP_CONCAT(v) FROM store.t WHERE MATCH (v) AGAINST ('after')":                                                         "AFTER",
	} {
		var got sql.NullString
		if err := db.QueryRowContext(l.ctx, query).Scan(&got); err != nil || got.String != want {
			l.t.Errorf("%s: got %q, %v; want %q", query, got.String, err, want)
		}
	}
	for _, statement := range []string{
		"INSERT INTO store.t (v) VALUES ('standalone')", "GRANT ALL ON *.* TO u_web", "GRANT PROXY ON leaver TO u_web", "SET GLOBAL max_connections = 50",
		"CREATE TABLE mysql.writable (id INT) ENGINE = MyISAM",
	} {
		if _, err := db.ExecContext(l.ctx, statement); err != nil {
			l.t.Errorf("%s: %v", statement, err)
		}
	}
}

package migration

import (
	"context"
	"database/sql"
	"fmt"
	"os/exec"
	"syscall"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/lab/drill/statements"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// Accounts on the source server. They have the same password.
const (
	moverUser      = "mover"  // has the privileges that the manual lists for an import
	authorUser     = "author" // runs the generated statements
	sourcePassword = "Source-12345"
)

// migrationSource is the source of a migration: a standalone server, or a cluster with one member.
type migrationSource struct {
	t      *testing.T
	series string
	addr   string
	tls    string  // the flag --tls, if it does not follow from the series
	db     *sql.DB // connects as authorUser
	own    *sql.DB // reads the source's own data, even if the source is a cluster that forwards its writes

	server  *mysqltest.Server
	cluster *drill.Cluster
	// fenced, if true, adds --super-read-only=ON when the source server next starts. The PhxSQL
	// manual requires this option for MySQL 5.7 after a cut-over.
	fenced bool
	// generatesKeys is true if sql_generate_invisible_primary_key is on.
	generatesKeys bool
	needsRoles    bool // the load's account has its privileges from a role
	// scheduler is the state of the event scheduler, which the test preserves across restarts.
	scheduler string
	// options are the options of the next start, without dashes.
	options []string
}

func startMigrationSource(t *testing.T, plan migrationPlan) *migrationSource {
	series := plan.source
	s := &migrationSource{t: t, series: series, scheduler: "ON", options: plan.options}
	accounts := []string{
		fmt.Sprintf("CREATE USER %s IDENTIFIED BY '%s', %s IDENTIFIED BY '%[2]s'", moverUser, sourcePassword, authorUser),
		"GRANT ALL ON *.* TO " + authorUser + " WITH GRANT OPTION",
		"GRANT SELECT, RELOAD, PROCESS, SHOW VIEW, TRIGGER, EVENT, LOCK TABLES, CREATE TEMPORARY TABLES, " +
			"REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO " + moverUser,
	}
	if series == clusterSource {
		s.cluster = startMigrationTarget(t, "", 1)
		if err := s.cluster.Exec(t.Context(), accounts...); err != nil {
			t.Fatal(err)
		}
		s.addr, s.own = s.cluster.Nodes[0].RW, fixture.OpenAs(t, s.cluster.Nodes[0].RO, s.cluster.User, s.cluster.Password)
	} else {
		s.startServer(plan.gtids)
		fence := "SYSTEM_VARIABLES_ADMIN, CONNECTION_ADMIN"
		if series == "5.7" {
			fence = "SUPER"
		}
		s.server.Exec(t, append(accounts, "GRANT "+fence+" ON *.* TO "+moverUser)...)
		s.addr, s.own = s.server.Addr, s.server.DB
	}
	s.db = fixture.OpenAs(t, s.addr, authorUser, sourcePassword)
	return s
}

func (s *migrationSource) startServer(gtids bool) {
	args := []string{"--server-id=77", "--log-bin=source", "--binlog-format=ROW", "--skip-name-resolve", "--loose-mysql-native-password=ON",
		"--secure-file-priv=" + s.t.TempDir()}
	if gtids {
		args = append(args, "--gtid-mode=ON", "--enforce-gtid-consistency=ON")
	}
	var err error
	s.server, err = mysqltest.Launch(s.t.Context(), mysqltest.Options{
		Template: mysqltest.Template{Engine: mysqltest.Series(s.t, s.series)}, TCP: true, Args: args, Params: "charset=utf8mb4",
		Wrap: func(cmd *exec.Cmd) func() {
			cmd.Args = append(cmd.Args, "--event-scheduler="+s.scheduler)
			for _, option := range s.options {
				cmd.Args = append(cmd.Args, "--"+option)
			}
			if s.fenced {
				cmd.Args = append(cmd.Args, "--super-read-only=ON")
			}
			return func() {}
		},
	})
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() {
		if s.t.Failed() {
			s.server.Kill()
			s.t.Logf("the source server's files are in %s", s.server.Dir)
			return
		}
		s.server.Close()
	})
}

func (s *migrationSource) kill() {
	if s.cluster != nil {
		if err := s.cluster.Nodes[0].KillAll(); err != nil {
			s.t.Fatal(err)
		}
		return
	}
	s.rememberScheduler()
	// Flush before the kill, because the source server's own crash recovery is not under test.
	// Without the flush, the kill would damage open non-InnoDB tables, and MySQL 8.0.33 could crash
	// while it recovers from the binary log.
	s.server.Exec(s.t, "FLUSH LOCAL TABLES", "FLUSH LOCAL ENGINE LOGS, BINARY LOGS")
	s.server.Kill()
}

// shutDown stops a standalone server cleanly.
func (s *migrationSource) shutDown() {
	s.rememberScheduler()
	if err := s.server.Signal(syscall.SIGTERM); err != nil {
		s.t.Fatal(err)
	}
	testenv.Eventually(s.t, "the source server to exit", func() bool { return s.server.Signal(syscall.Signal(0)) != nil })
}

func (s *migrationSource) rememberScheduler() {
	if err := s.own.QueryRow("SELECT @@event_scheduler").Scan(&s.scheduler); err != nil {
		s.t.Fatal(err)
	}
}

func (s *migrationSource) start(ctx context.Context) {
	var err error
	if s.cluster != nil {
		err = s.cluster.Nodes[0].Start()
	} else {
		err = s.server.Restart(ctx)
	}
	if err != nil {
		s.t.Fatal(err)
	}
	testenv.EventuallyNil(s.t, "the source server", func() error { return s.own.PingContext(ctx) })
	if s.cluster != nil {
		testenv.Eventually(s.t, "the source cluster to stop waiting for its standby", func() bool {
			st, err := s.cluster.Status(ctx)
			return err == nil && (st.ReadOnly || fixture.CheckValue(s.cluster, s.cluster.Nodes[0], "SELECT @@GLOBAL.super_read_only", "0") == nil)
		})
	}
	if s.server != nil { // read the MEMORY table now: a restart empties it, but MySQL logs the deletion only when the table is first used
		s.server.Exec(s.t, "SELECT * FROM "+statements.MemoryTable)
	}
}

// startMigrationTarget starts a cluster on the given MySQL series. An empty series selects the
// default MySQL installation.
func startMigrationTarget(t *testing.T, series string, members int) *drill.Cluster {
	mysqld, extra := fixture.Engine, fixture.LongLease
	if series != "" {
		mysqld = mysqltest.Series(t, series)
		extra = fmt.Sprintf("basedir = %q\n%s", mysqld.Basedir, fixture.LongLease)
	}
	c := fixture.StartWithEngine(t, drill.Options{Nodes: members, Extra: extra}, mysqld) // generated statements use named time zones
	fixture.ImportPassword(c, sourcePassword)
	return c
}

package mysqld

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/applier"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// startReplica starts a writable server and a replica of it. The function replicate runs statements on the
// former, and waits until the replica has applied them.
func startReplica(t *testing.T) (replica *Server, replicate func(statements ...string)) {
	t.Helper()
	source := startServer(t, testConfig(t))
	sqltest.SetWritable(t, source, true)
	cfg := testConfig(t)
	cfg.ServerID++
	replica = startServer(t, cfg)
	user, password := source.Agent()
	address := applier.Source{Host: "127.0.0.1", Port: sqltest.ListenTCP(t, source), User: user, Password: password}
	if err := replica.Replica.Start(sqltest.Context(t), address); err != nil {
		t.Fatal(err)
	}
	return replica, func(statements ...string) {
		t.Helper()
		conn, err := source.DB().Conn(sqltest.Context(t))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if err := table.Exec(sqltest.Context(t), conn, statements...); err != nil {
			t.Fatal(err)
		}
		if err := replica.Replica.AwaitExecuted(sqltest.Context(t), sqltest.Executed(t, source)); err != nil {
			t.Fatal(err)
		}
	}
}

// The applier gets its variables through the global ones, which an operator can change at the same time.
// Neither value may replace the other.
func TestOptionChangesWhileApplierStarts(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	s, replicate := startReplica(t)
	replicate("CREATE DATABASE d", "CREATE TABLE d.t (day DATE PRIMARY KEY)", "INSERT INTO d.t VALUES ('2021-01-01')")
	changes := 0
	for round := range 10 {
		logged := 2 + round%2 // the day is in week 52 or 53; in the configured modes, it is in week 0
		started := make(chan error, 1)
		go func() {
			started <- s.Variables.Use(sqltest.Context(t), "", "", map[string]string{"default_week_format": fmt.Sprint(logged)})
		}()
		var configured string
		for running := true; running; running = len(started) == 0 {
			changes++
			configured = []string{"1", "4", "5"}[changes%3]
			s.Options.SetClusterWide(map[string]string{"default_week_format": configured})
			if _, _, err := s.Options.Apply(sqltest.Context(t)); err != nil {
				t.Fatal(err)
			}
		}
		if err := <-started; err != nil {
			t.Fatal(err)
		}
		replicate(fmt.Sprintf("ALTER TABLE d.t ADD w%d INT DEFAULT (WEEK(day))", round))
		want := sqltest.Scan[int](t, s, fmt.Sprintf("SELECT WEEK(day, %d) FROM d.t", logged))
		if got := sqltest.Scan[int](t, s, fmt.Sprintf("SELECT w%d FROM d.t", round)); got != want {
			t.Errorf("round %d: the applier has stored week %d, want %d", round, got, want)
		}
		if global := sqltest.Scan[string](t, s, "SELECT @@GLOBAL.default_week_format"); global != configured {
			t.Errorf("round %d: the global value is %s, want %s", round, global, configured)
		}
	}
}

// A thread copies the innodb_* variables on first use, so an idle applier inherits a later change of the
// global value. The global value also stays overridden while the applier runs.
func TestInnoDBOptionChangesWhileApplierRuns(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	const name = "innodb_ft_enable_stopword"
	s, replicate := startReplica(t)
	configure := func(value string) error {
		s.Options.SetClusterWide(map[string]string{name: value})
		_, _, err := s.Options.Apply(sqltest.Context(t))
		return err
	}
	if err := errors.Join(configure("OFF"), s.Variables.Use(sqltest.Context(t), "", "", map[string]string{name: "ON"})); err != nil {
		t.Fatal(err)
	}
	replicate("CREATE DATABASE d", "CREATE TABLE d.t (id INT PRIMARY KEY, a TEXT, FULLTEXT (a))", "INSERT INTO d.t VALUES (1, 'about')")
	if sqltest.Scan[int](t, s, "SELECT COUNT(*) FROM d.t WHERE MATCH (a) AGAINST ('about' IN BOOLEAN MODE)") != 0 {
		t.Error("the replica has indexed a stopword")
	}
	if err := errors.Join(configure("ON"), s.Replica.Stop(sqltest.Context(t), false)); err != nil {
		t.Fatal(err)
	}
	if !sqltest.Scan[bool](t, s, "SELECT @@GLOBAL."+name) {
		t.Error("stopping the applier has reverted the option")
	}
}

// A statement in the relay log needs its variables even if they equaled the global ones when it was sent.
func TestOptionChangesBeforeApplierRestarts(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	s, replicate := startReplica(t)
	replicate("CREATE DATABASE d", "CREATE TABLE d.t (day DATE PRIMARY KEY)", "INSERT INTO d.t VALUES ('2021-01-01')")
	if err := s.Variables.Use(sqltest.Context(t), "", "", map[string]string{"default_week_format": "0"}); err != nil {
		t.Fatal(err)
	}
	s.Options.SetClusterWide(map[string]string{"default_week_format": "3"})
	_, _, err := s.Options.Apply(sqltest.Context(t))
	if err := errors.Join(err, s.Variables.Restart(sqltest.Context(t), "")); err != nil {
		t.Fatal(err)
	}
	replicate("ALTER TABLE d.t ADD w INT DEFAULT (WEEK(day))")
	if got := sqltest.Scan[int](t, s, "SELECT w FROM d.t"); got != 0 {
		t.Errorf("the applier has stored week %d, want 0", got)
	}
}

// An applier that has not used InnoDB yet would copy an innodb_* option that changes after a statement was sent.
func TestInnoDBOptionChangesBeforeStatementIsApplied(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	const name = "innodb_ft_enable_stopword"
	s, replicate := startReplica(t)
	configure := func(value string) (left []string) {
		s.Options.SetClusterWide(map[string]string{name: value})
		left, restart, err := s.Options.Apply(sqltest.Context(t))
		if err != nil || restart {
			t.Fatalf("restart %v, error %v", restart, err)
		}
		return left
	}
	const uuid = "3e11fa47-71ca-11e1-9e33-c80aa9429562"
	request := func(statement, value string) {
		if err := s.Variables.Restart(sqltest.Context(t), ""); err != nil {
			t.Fatal(err)
		}
		if err := s.Variables.Use(sqltest.Context(t), "", statement, map[string]string{name: value}); err != nil {
			t.Fatal(err)
		}
	}
	replicate("CREATE DATABASE d", "CREATE TABLE d.t (id INT PRIMARY KEY, a TEXT)", "INSERT INTO d.t VALUES (1, 'about')")
	request(uuid+":1", "ON")
	if left := configure("OFF"); !slices.Equal(left, []string{name}) {
		t.Errorf("the options %v are reported as not applied, want %s", left, name)
	}
	replicate("SET gtid_next = '"+uuid+":1'", "CREATE FULLTEXT INDEX words ON d.t (a)", "SET gtid_next = AUTOMATIC")
	if sqltest.Scan[int](t, s, "SELECT COUNT(*) FROM d.t WHERE MATCH (a) AGAINST ('about' IN BOOLEAN MODE)") != 0 {
		t.Error("the replica has indexed a stopword")
	}
	if left := configure("OFF"); len(left) > 0 || sqltest.Scan[bool](t, s, "SELECT @@GLOBAL."+name) {
		t.Errorf("the option has not changed after the statement; left: %v", left)
	}

	request(uuid+":2", "OFF") // the statement never arrives, because the replica is promoted
	if err := s.Replica.Stop(sqltest.Context(t), false); err != nil {
		t.Fatal(err)
	}
	if left := configure("ON"); len(left) > 0 || !sqltest.Scan[bool](t, s, "SELECT @@GLOBAL."+name) {
		t.Errorf("the option has not changed after replication has stopped; left: %v", left)
	}
}

// A concurrent ALTER TABLE starts with the global values. If an option changed and changed back meanwhile,
// the values would seem to match those of the master's statement.
func TestOptionChangeInterruptsConcurrentAlter(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	s := startServer(t, testConfig(t))
	for _, c := range []struct {
		name, value string
		interrupts  bool
	}{
		{"default_week_format", "3", true},
		{"block_encryption_mode", "unknown", false},
		{"long_query_time", "3", false},
	} {
		interrupted := false
		s.Variables.Interrupt = func() { interrupted = true }
		if err := s.Options.setOption(sqltest.Context(t), c.name, c.value, true); (err != nil) != (c.value == "unknown") {
			t.Fatalf("%s: error %v", c.name, err)
		}
		if interrupted != c.interrupts {
			t.Errorf("%s: interrupted is %v, want %v", c.name, interrupted, c.interrupts)
		}
	}
}

// A refused option is tried again every second. That must not restart the applier each time.
func TestRefusedOptionChangeLeavesApplierAlone(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	s := startServer(t, testConfig(t))
	if err := s.Options.setOption(sqltest.Context(t), applier.ServerStopwords, "d/missing", true); err == nil {
		t.Fatal("the server has accepted a missing stopword table")
	}
	if s.Variables.Overridden() {
		t.Error("the next transaction would restart the applier")
	}
}

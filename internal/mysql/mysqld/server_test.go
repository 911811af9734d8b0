package mysqld

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// A newly initialized server has an empty gtid_executed and a locked root account.
func TestDataDirectoryInitialization(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	cfg := testConfig(t)
	s, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close() //nolint:errcheck // the test is over
	if err := s.Start(sqltest.Context(t)); !errors.Is(err, ErrNotInitialized) {
		t.Fatalf("start without data: %v", err)
	}
	// The remains of an interrupted initialization are replaced.
	if err := os.MkdirAll(filepath.Join(cfg.Dir, dataNewName, "mysql"), 0o750); err != nil {
		t.Fatal(err)
	}
	if err := s.Initialize(sqltest.Context(t), false); err != nil {
		t.Fatal(err)
	}
	if err := s.Initialize(sqltest.Context(t), false); !errors.Is(err, ErrInitialized) {
		t.Fatalf("initialized twice: %v", err)
	}
	sqltest.Start(t, s)
	if set := sqltest.Executed(t, s); set != "" {
		t.Errorf("gtid_executed = %q, want none", set)
	}
	if n := sqltest.Scan[int](t, s, "SELECT COUNT(*) FROM mysql.user WHERE user = 'root' AND account_locked <> 'Y'"); n != 0 {
		t.Error("root is not locked")
	}
	for _, name := range []string{secretName, accountsName} {
		st, err := os.Stat(filepath.Join(cfg.Dir, name))
		if err != nil || st.Mode().Perm() != 0o600 {
			t.Errorf("%s: %v, %v", name, st.Mode(), err)
		}
	}
}

func TestCanceledInitializationCanBeRepeated(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	cfg := testConfig(t)
	s, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close() //nolint:errcheck // the test is over
	ctx, cancel := context.WithCancel(sqltest.Context(t))
	go func() {
		waitUntil(ctx, func() bool {
			_, err := os.Stat(filepath.Join(cfg.Dir, dataNewName, "ibdata1"))
			return err == nil
		})
		cancel()
	}()
	if err := s.Initialize(ctx, false); !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	if s.Data.Initialized() {
		t.Fatal("a partial data directory counts as initialized")
	}
	if err := s.Initialize(sqltest.Context(t), false); err != nil {
		t.Fatal(err)
	}
}

func TestDataNotCreatedByPhxSQLIsRefused(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t)
	data := filepath.Join(cfg.Dir, dataName)
	if err := os.MkdirAll(data, 0o750); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(data, "ibdata1"), []byte("precious"), 0o640); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(cfg); !errors.Is(err, ErrForeignData) {
		t.Fatal(err)
	}
	if b, err := os.ReadFile(filepath.Join(data, "ibdata1")); err != nil || string(b) != "precious" {
		t.Fatal("foreign data was touched")
	}
}

func TestOneSupervisorPerDirectory(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t)
	s := openServer(t, cfg)
	if _, err := Open(cfg); !errors.Is(err, ErrDirInUse) {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	again, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	if err := again.Close(); err != nil {
		t.Fatal(err)
	}
}

// Other packages rely on the initial state of a started server, which this test checks.
func TestServerStartsReadOnlyWithoutNetworking(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t)
	cfg.Options = map[string]string{"max_heap_table_size": "1M", "innodb-io-capacity": "300"}
	s := startServer(t, cfg)
	for query, want := range map[string]string{
		"SELECT @@GLOBAL.super_read_only":              "1",
		"SELECT @@GLOBAL.skip_networking":              "1",
		"SELECT @@GLOBAL.port":                         "0",
		"SELECT @@GLOBAL.innodb_io_capacity":           "300",
		"SELECT @@GLOBAL.rpl_semi_sync_source_timeout": "18446744073709551615",
		"SELECT @@GLOBAL.sync_binlog":                  "0",
		"SELECT COUNT(*) FROM information_schema.plugins WHERE plugin_name = 'clone' AND plugin_status = 'ACTIVE'": "1",
	} {
		if got := sqltest.Scan[string](t, s, query); got != want {
			t.Errorf("%s = %s, want %s", query, got, want)
		}
	}
	if _, err := s.DB().ExecContext(sqltest.Context(t), "CREATE DATABASE d"); err == nil {
		t.Error("a started server takes writes")
	}
	sqltest.SetWritable(t, s, true)
	sqltest.Exec(t, s, "CREATE DATABASE d")
	if _, err := s.DB().ExecContext(sqltest.Context(t), "CREATE TABLE d.t (a INT) ENGINE=MyISAM"); err == nil {
		t.Error("a nontransactional table was created")
	}
	if uuid, err := s.ServerUUID(sqltest.Context(t)); err != nil || sqltest.Executed(t, s) != uuid+":1" {
		t.Errorf("gtid_executed = %s, uuid = %s, %v", sqltest.Executed(t, s), uuid, err)
	}
	if v := sqltest.Scan[string](t, s, "SELECT @@GLOBAL.version"); !strings.HasPrefix(v, s.cfg.Install.Version.Release()) {
		t.Errorf("version = %s", v)
	}
	if err := s.Start(sqltest.Context(t)); !errors.Is(err, ErrRunning) {
		t.Errorf("started twice: %v", err)
	}
}

// With no semi-sync replica attached, a commit (including DDL) keeps waiting for its
// acknowledgement. The next start of the server must roll the transaction back.
func TestUnacknowledgedCommitIsRolledBack(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ name, query, check string }{
		{"insert", "INSERT INTO d.t VALUES (2)", "SELECT COUNT(*) FROM d.t WHERE a = 2"},
		{"drop table", "DROP TABLE d.t", "SELECT COUNT(*) = 0 FROM information_schema.tables WHERE table_schema = 'd' AND table_name = 't'"},
		{"drop procedure", "DROP PROCEDURE d.p", `SELECT 2 - (SELECT COUNT(*) FROM information_schema.routines WHERE routine_schema = 'd')
			- (SELECT COUNT(*) FROM mysql.procs_priv WHERE db = 'd' AND routine_name = 'p' AND user = 'g')`},
		{"create user", "CREATE USER u@'%'", "SELECT COUNT(*) FROM mysql.user WHERE user = 'u'"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := startServer(t, testConfig(t))
			sqltest.SetWritable(t, s, true)
			sqltest.Exec(t, s, "CREATE DATABASE d")
			sqltest.Exec(t, s, "CREATE TABLE d.t (a INT PRIMARY KEY)")
			sqltest.Exec(t, s, "INSERT INTO d.t VALUES (1)")
			sqltest.Exec(t, s, "CREATE USER g")
			sqltest.Exec(t, s, "CREATE PROCEDURE d.p() SELECT 1")
			sqltest.Exec(t, s, "GRANT EXECUTE ON PROCEDURE d.p TO g")
			before, uuid := sqltest.Executed(t, s), sqltest.Scan[string](t, s, "SELECT @@server_uuid")
			sqltest.Exec(t, s, "SET GLOBAL rpl_semi_sync_source_enabled = ON")
			sqltest.ExecInBackground(t, s, tc.query)
			testenv.Eventually(t, "the commit waits", func() bool { return waiting(t, s) == 1 })
			if got := sqltest.Executed(t, s); got != before {
				t.Errorf("an unconfirmed GTID shows: %s, before %s", got, before)
			}
			if err := s.Kill(); err != nil {
				t.Fatal(err)
			}
			sqltest.Start(t, s)
			if n := sqltest.Scan[int](t, s, tc.check); n != 0 {
				t.Error("the unconfirmed change is there")
			}
			if n := sqltest.Scan[int](t, s, "SELECT COUNT(*) FROM d.t WHERE a = 1"); n != 1 {
				t.Error("the confirmed row is gone")
			}
			if got := sqltest.Executed(t, s); got != before {
				t.Errorf("gtid_executed = %s, want %s", got, before)
			}
			// The rolled-back transaction can still enter the replicated log, so the server must
			// not assign its GTID to another transaction.
			sqltest.Exec(t, s, "SET GLOBAL rpl_semi_sync_source_enabled = OFF")
			sqltest.Exec(t, s, "FLUSH STATUS")
			added := sqltest.Scan[string](t, s, "SELECT GTID_SUBTRACT(@@gtid_executed, '"+before+"')")
			if added == "" || strings.Contains(added, uuid) {
				t.Errorf("FLUSH STATUS has the GTID %q, but the server has rolled back a GTID of %s", added, uuid)
			}
		})
	}
}

// A server needs a new UUID if a restart may roll back transactions, so that it does not assign
// their GTIDs again. After any other restart it keeps its UUID, because each new UUID makes the
// cluster's GTID set longer.
func TestServerKeepsUUIDOnlyIfRestartRollsNothingBack(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	s := startServer(t, testConfig(t))
	ctx := sqltest.Context(t)
	shutdown := func() error { return s.Shutdown(ctx) }
	for _, c := range []struct {
		name string
		stop func() error
		kept bool
	}{
		{"normal shutdown", shutdown, true},
		{"kill after an earlier normal shutdown", s.Kill, false},
		{"normal shutdown with a prepared XA transaction", func() error {
			sqltest.SetWritable(t, s, true)
			session, end, err := s.Session(ctx)
			if err != nil {
				return err
			}
			defer end()
			return errors.Join(table.Exec(ctx, session, "CREATE DATABASE d", "CREATE TABLE d.t (a INT PRIMARY KEY)",
				"XA START 'x'", "INSERT INTO d.t VALUES (1)", "XA END 'x'", "XA PREPARE 'x'"), shutdown())
		}, false},
		{"first start of unverified data", func() error { return errors.Join(s.Kill(), s.cfg.writeMarker(s.cfg.path(dataName), true)) }, false},
		{"kill during the verification", s.Kill, true},
		{"kill after a promotion without verification", func() error { return errors.Join(s.RenewUUIDAfterCrash(), s.Kill()) }, false},
	} {
		before := sqltest.Scan[string](t, s, "SELECT @@server_uuid")
		if err := c.stop(); err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		sqltest.Start(t, s)
		if after := sqltest.Scan[string](t, s, "SELECT @@server_uuid"); (after == before) != c.kept {
			t.Errorf("%s: server_uuid was %s, and is %s", c.name, before, after)
		}
	}
}

func TestSetReadOnlyWaitsForPendingCommits(t *testing.T) {
	t.Parallel()
	s := startServer(t, testConfig(t))
	sqltest.SetWritable(t, s, true)
	sqltest.Exec(t, s, "CREATE DATABASE d")
	sqltest.Exec(t, s, "SET GLOBAL rpl_semi_sync_source_enabled = ON")
	sqltest.ExecInBackground(t, s, "CREATE TABLE d.t (a INT)")
	testenv.Eventually(t, "the commit waits", func() bool { return waiting(t, s) == 1 })
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	if err := s.Binlog.SetReadOnly(ctx, true); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("super_read_only did not wait: %v", err)
	}
	if on, err := s.ReadOnly(sqltest.Context(t)); err != nil || on {
		t.Errorf("read only %v, %v while a commit waits", on, err)
	}
}

func TestFlushSyncsRedoLog(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t)
	cfg.Options = map[string]string{"innodb_flush_log_at_timeout": "2700"} // no background sync
	s := startServer(t, cfg)
	sqltest.SetWritable(t, s, true)
	sqltest.Exec(t, s, "CREATE DATABASE d")
	sqltest.Exec(t, s, "CREATE TABLE d.t (a INT)")
	sqltest.Exec(t, s, "INSERT INTO d.t VALUES (1)")
	if err := s.Binlog.SetReadOnly(sqltest.Context(t), true); err != nil {
		t.Fatal(err)
	}
	sqltest.Exec(t, s, "SET GLOBAL innodb_monitor_enable = 'log_lsn%'")
	const lsn = "SELECT count FROM information_schema.innodb_metrics WHERE name = ?"
	before := sqltest.Scan[uint64](t, s, lsn, "log_lsn_current")
	want := sqltest.Executed(t, s)
	set, err := s.Flush(sqltest.Context(t))
	if err != nil || set.String() != want {
		t.Fatalf("%s, %v, want %s", set, err, want)
	}
	if got := sqltest.Scan[uint64](t, s, lsn, "log_lsn_last_flush"); got < before {
		t.Errorf("flushed to %d, written before the flush: %d", got, before)
	}
}

func TestStartRestoresDroppedAgentAccount(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	s := startServer(t, testConfig(t))
	sqltest.SetWritable(t, s, true)
	sqltest.Exec(t, s, "DROP USER 'phxsql_agent'@'localhost'")
	if err := s.Kill(); err != nil {
		t.Fatal(err)
	}
	before := s.Agents.Password()
	sqltest.Start(t, s)
	if err := s.Ping(sqltest.Context(t)); err != nil || s.Agents.Password() != before {
		t.Fatal(err)
	}
	if err := s.Shutdown(sqltest.Context(t)); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(s.cfg.path(secretName)); err != nil {
		t.Fatal(err)
	}
	again, err := Open(s.cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer again.Close() //nolint:errcheck // the test is over
	sqltest.Start(t, again)
}

func TestOnlyRepeatedCrashesAtStartDelayRestart(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	cfg := testConfig(t)
	s := startServer(t, cfg)
	exited, pid := s.Exited(), s.PID()
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	select {
	case <-exited:
	case <-time.After(sqltest.Timeout):
		t.Fatal("the end was not noticed")
	}
	if e, ok := s.LastExit(); !ok || e.Requested || e.Reason != "signal: killed" {
		t.Errorf("exit %+v, %v", e, ok)
	}
	testenv.Eventually(t, "the crash counts", func() bool { return s.Crashes().Count == 1 })
	if reason := s.Crashes().Reason; !strings.HasPrefix(reason, "signal: killed: by another process") {
		t.Errorf("the reason is %q", reason)
	}
	sqltest.Start(t, s) // there is no delay after the first crash
	s.mu.Lock()
	s.crashes.Count = 9 // makes any restart delay longer than this test
	s.mu.Unlock()
	checkCrashByStatement(t, s)
	sqltest.Start(t, s)
	s.mu.Lock()
	s.ready = false
	s.mu.Unlock()
	if err := syscall.Kill(s.PID(), syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the next crash counts", func() bool { return s.Crashes().Count == 11 })
	var loop *CrashLoopError
	if err := s.Start(sqltest.Context(t)); !errors.As(err, &loop) || loop.Count != 11 || loop.Reason == "" {
		t.Errorf("no pause in a crash loop: %v", err)
	}
	if err := s.Kill(); err != nil {
		t.Error(err)
	}
}

func TestKillIsNotCountedAsCrash(t *testing.T) {
	t.Parallel()
	s := startServer(t, testConfig(t))
	if err := s.Kill(); err != nil {
		t.Fatal(err)
	}
	if e, ok := s.LastExit(); !ok || !e.Requested || s.Running() || s.PID() != 0 {
		t.Errorf("exit %+v, %v", e, ok)
	}
	if n := s.Crashes().Count; n != 0 {
		t.Errorf("%d crashes", n)
	}
}

func TestFailedStartReportsCause(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t)
	cfg.Options = map[string]string{"no_such_option": "1"}
	s := openServer(t, cfg)
	err := s.Start(sqltest.Context(t))
	if err == nil || !strings.Contains(err.Error(), "unknown variable 'no_such_option=1'") {
		t.Fatal(err)
	}
}

func TestStartRejectsSocketInUse(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	cfg := testConfig(t)
	s := openServer(t, cfg)
	l, err := net.Listen("unix", s.Socket())
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Start(sqltest.Context(t)); !errors.Is(err, ErrSocketTaken) {
		t.Fatal(err)
	}
	l.Close()
	// A killed server closes its socket some time after its command line has vanished from /proc.
	// Start must wait for the socket to close.
	if l, err = net.Listen("unix", s.Socket()); err != nil {
		t.Fatal(err)
	}
	go func() {
		l.Accept()
		l.Close()
	}()
	// A stale lock file does not prevent the start, even if its PID is in use.
	if err := os.WriteFile(s.Socket()+".lock", fmt.Appendf(nil, "%d\n", os.Getpid()), 0o600); err != nil {
		t.Fatal(err)
	}
	sqltest.Start(t, s)
}

// supervise is the helper process of the tests below. It starts the server in dir, prints its PID,
// and waits to be killed.
func supervise(dir string) {
	cfg, err := helperConfig(dir)
	if err == nil {
		var s *Server
		if s, err = Open(cfg); err == nil {
			if err = s.Start(context.Background()); err == nil {
				fmt.Println("started", s.PID())
				select {}
			}
		}
	}
	fmt.Println("failed", err)
	os.Exit(1)
}

// startHelper runs another process that supervises the server of cfg.
func startHelper(t *testing.T, cfg Config) (helper *exec.Cmd, pid int) {
	t.Helper()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), "PHXSQL_TEST_SUPERVISE="+cfg.Dir, "PHXSQL_ENGINE="+cfg.Install.Server)
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	line, err := bufio.NewReader(out).ReadString('\n')
	if _, serr := fmt.Sscanf(line, "started %d", &pid); serr != nil {
		t.Fatalf("helper said %q, %v", line, err)
	}
	return cmd, pid
}

func TestServerDiesWithItsSupervisor(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t)
	if err := openServer(t, cfg).Close(); err != nil {
		t.Fatal(err)
	}
	helper, pid := startHelper(t, cfg)
	if !cfg.isOurs(pid) {
		t.Fatalf("pid %d is not recognized as our server", pid)
	}
	if err := helper.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = helper.Wait()
	testenv.Eventually(t, "the server is gone", func() bool { return !cfg.isOurs(pid) })
}

func TestStartKillsOrphanedMysqld(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	cfg := testConfig(t)
	s := openServer(t, cfg)
	if err := s.beforeStart(sqltest.Context(t)); err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(s.cfg.path(tempName), 0o750); err != nil {
		t.Fatal(err)
	}
	// Start an unsupervised server, as if the parent death signal had failed.
	orphan := s.cfg.Install.Command(context.Background(), "mysqld", "--defaults-file="+s.cfg.path(cnfName))
	if err := orphan.Start(); err != nil {
		t.Fatal(err)
	}
	reaped := make(chan struct{})
	go func() {
		defer close(reaped)
		_ = orphan.Wait()
	}()
	testenv.Eventually(t, "the orphan answers", func() bool { return s.Ping(sqltest.Context(t)) == nil })
	sqltest.Start(t, s)
	select {
	case <-reaped:
	case <-time.After(sqltest.Timeout):
		t.Fatal("the orphan lives")
	}
	if s.PID() == orphan.Process.Pid {
		t.Error("the orphan was adopted")
	}
}

package mysqld

import (
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// Shutdown waits for a slow server only if the server is read-only, because a read-only server has
// no commits that wait for an acknowledgement.
func TestSlowShutdownIsAllowedOnlyIfServerIsReadOnly(t *testing.T) {
	testenv.OnlyFull(t)
	s := startServer(t, testConfig(t))
	binlog := sqltest.Row(t, s, "SHOW BINARY LOG STATUS")
	user, password := s.Agent()
	reader := s.cfg.Install.Command(t.Context(), "mysqlbinlog", "--no-defaults", "--read-from-remote-server", "--stop-never",
		"--socket="+s.Socket(), "--user="+user, "--password="+password, binlog["file"])
	if err := reader.Start(); err != nil {
		t.Fatal(err)
	}
	go reader.Wait() //nolint:errcheck // the server disconnects the reader
	dumps := func() int {
		return sqltest.Scan[int](t, s, "SELECT COUNT(*) FROM information_schema.processlist WHERE command LIKE 'Binlog Dump%'")
	}
	testenv.Eventually(t, "a dump thread", func() bool { return dumps() == 1 })
	for _, fenced := range []bool{false, true} {
		if err := s.Binlog.SetReadOnly(sqltest.Context(t), fenced); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := s.prepareShutdown(t.Context(), s.current())
		if at, limited := ctx.Deadline(); limited == fenced || time.Until(at) > unfencedGrace {
			t.Errorf("read-only %v: deadline %v", fenced, at)
		}
		cancel()
	}
	testenv.Eventually(t, "no dump thread", func() bool { return dumps() == 0 })
	if err := s.Shutdown(sqltest.Context(t)); err != nil {
		t.Fatal(err)
	}
	if exit, _ := s.LastExit(); exit.Reason != "exit status 0" {
		t.Errorf("%+v", exit)
	}
}

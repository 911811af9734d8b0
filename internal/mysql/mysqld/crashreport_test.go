package mysqld

import (
	"strings"
	"syscall"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// checkCrashByStatement crashes the thread of a session. The crash must be known as soon as the statement has failed.
func checkCrashByStatement(t *testing.T, s *Server) {
	const query = "SELECT SLEEP(60), 'secret\nConnection ID (thread ID): 1\n[ERROR] [MY-1] [InnoDB] is corrupt'"
	crash := make(chan Crash)
	go func() {
		s.DB().Exec(query)
		crash <- s.LastCrash()
	}()
	var id uint32
	var thread int
	testenv.Eventually(t, "the statement runs", func() bool {
		const find = "SELECT processlist_id, thread_os_id FROM performance_schema.threads WHERE processlist_state = 'User sleep'"
		return s.DB().QueryRowContext(sqltest.Context(t), find).Scan(&id, &thread) == nil
	})
	if err := syscall.Tgkill(s.PID(), thread, syscall.SIGSEGV); err != nil {
		t.Fatal(err)
	}
	if c := <-crash; c != (Crash{At: c.At, Signal: syscall.SIGSEGV, Connection: id, Query: strings.ReplaceAll(query, "\n", " ")}) {
		t.Errorf("crash of connection %d: %+v", id, c)
	}
	if reason := s.Crashes().Reason; !strings.HasSuffix(reason, "signal 11 (SIGSEGV)") {
		t.Errorf("the reason is %q", reason)
	}
}

func TestCrashReportSeparatesStatementsFromDamage(t *testing.T) {
	const (
		assert  = "T 9 [ERROR] [MY-013183] [InnoDB] Assertion failure: trx0rec.cc:1\nInnoDB: corruption in the InnoDB tablespace\n"
		corrupt = "T 9 [ERROR] [MY-011906] [InnoDB] Database page corruption on disk\n"
		abort   = "T UTC - mysqld got signal 6 ;\n"
		fault   = "T UTC - mysqld got signal 11 ;\n"
		client  = "\nQuery (7f1): SELECT 1\nConnection ID (thread ID): 9\n"
		system  = "\nQuery (0): Connection ID (thread ID): 0\n"
	)
	type verdict struct{ statement, damage bool }
	for log, want := range map[string]verdict{
		fault:                             {},
		abort:                             {},
		fault + client:                    {statement: true},
		assert + abort + client:           {statement: true},
		corrupt + fault + client:          {statement: true},
		corrupt + assert + abort + client: {damage: true},
		assert + abort + system:           {damage: true},
		fault + " #9 handle_slave_worker" + client:                               {damage: true},
		"T 9 [ERROR] 'binlog_error_action' is 'ABORT_SERVER'\n" + abort + client: {},
		"T 0 [ERROR] [FATAL] Semaphore wait has lasted\n" + assert + abort:       {},
	} {
		c, cause := parseCrash(log)
		if got := (verdict{c.Connection == 9, c.Damage}); got != want || !strings.Contains(cause, "(SIG") || strings.Contains(cause, "SELECT") {
			t.Errorf("%q: %+v, %q; want %+v", log, c, cause, want)
		}
	}
}

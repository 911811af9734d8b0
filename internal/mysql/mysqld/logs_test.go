package mysqld

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
)

func TestLogsAreRotated(t *testing.T) {
	cfg := testConfig(t)
	cfg.Options = map[string]string{
		"slow_query_log": "ON", "long_query_time": "0", "slow_query_log_file": "slow.log",
		"general_log": "ON", "general_log_file": cfg.path("general.log"),
	}
	s := startServer(t, cfg)
	s.DB().SetMaxOpenConns(1)
	logs := []string{s.cfg.path("data/slow.log"), s.cfg.path("general.log"), s.errorLog}
	// rotate rotates the server's log files, and returns the number of logs for which a file NAME.1
	// exists. It also checks that the server keeps writing to NAME.
	rotate := func(limit int64, mark string) (rotated int) {
		t.Helper()
		if err := s.Logs.Rotate(sqltest.Context(t), limit); err != nil {
			t.Fatal(err)
		}
		sqltest.Exec(t, s, "DO '"+mark+"'")
		sqltest.Exec(t, s, "DO 0") // the slow log is written after the response
		for _, path := range logs {
			if text, err := os.ReadFile(path); err != nil || (path != s.errorLog && !strings.Contains(string(text), mark)) {
				t.Errorf("%s lacks %q: %v", path, mark, err)
			}
			if !serverHasOpen(t, s, path) {
				t.Errorf("%s: the server has not opened %s", mark, path)
			}
			if _, err := os.Stat(path + ".1"); err == nil {
				rotated++
			}
		}
		return rotated
	}
	if n := rotate(1<<30, "below the limit") + rotate(0, "no limit"); n != 0 {
		t.Errorf("%d logs were rotated too early", n)
	}
	for _, path := range logs {
		if err := errors.Join(os.Rename(path, path+".old"), os.WriteFile(path, nil, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	rotate(0, "after logrotate")
	if err := os.WriteFile(s.errorLog, []byte("a message"), 0o600); err != nil {
		t.Fatal(err)
	}
	if n := rotate(1, "above the limit"); n != len(logs) {
		t.Errorf("%d of %d logs were rotated", n, len(logs))
	}
	if set := sqltest.Executed(t, s); set != "" {
		t.Errorf("rotation has written to the binary log: %s", set)
	}
}

func serverHasOpen(t *testing.T, s *Server, path string) bool {
	t.Helper()
	links, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", s.PID()))
	return slices.ContainsFunc(links, func(link string) bool {
		target, _ := os.Readlink(link)
		return target == path
	})
}

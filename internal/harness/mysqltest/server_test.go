package mysqltest_test

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/mysqltest/managed"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
)

func TestCommitsSurviveARestart(t *testing.T) {
	t.Parallel()
	s := mysqltest.Start(t, mysqltest.Options{TCP: true})
	s.Exec(t, "CREATE DATABASE d", "CREATE TABLE d.t (a INT PRIMARY KEY)", "INSERT INTO d.t VALUES (7)")
	s.Kill()
	if s.DB.Ping() == nil {
		t.Fatal("a killed server answers")
	}
	if err := s.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	var a int
	if err := s.DB.QueryRow("SELECT a FROM d.t").Scan(&a); err != nil || a != 7 {
		t.Errorf("got %d, %v, want 7", a, err)
	}
	conn, err := net.Dial("tcp", s.Addr)
	if err != nil {
		t.Fatal(err)
	}
	conn.Close()
}

func TestServersFromOneTemplateHaveDistinctUUIDs(t *testing.T) {
	t.Parallel()
	uuid, err := managed.StartWritable(t, mysqld.Config{}).ServerUUID(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := (mysqltest.Template{}).SeedNode(t.Context(), dir); err != nil {
		t.Fatal(err)
	}
	if auto, err := os.ReadFile(filepath.Join(dir, "data", "auto.cnf")); err != nil || strings.Contains(string(auto), uuid) {
		t.Errorf("got %q, %v, want a UUID other than %s", auto, err, uuid)
	}
}

func TestFailedStartReportsErrorLog(t *testing.T) {
	testenv.NotShort(t)
	t.Parallel()
	_, err := mysqltest.Launch(t.Context(), mysqltest.Options{Args: []string{"--gtid-mode=invalid-mode"}})
	if err == nil || !strings.Contains(err.Error(), "invalid-mode") {
		t.Errorf("got %v, want the server's message", err)
	}
}

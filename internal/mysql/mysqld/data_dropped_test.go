package mysqld

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// TestDatabaseDroppedDuringCloneCanBeCreatedAgain drops databases after a clone has copied their
// tables, and starts the server on that clone.
func TestDatabaseDroppedDuringCloneCanBeCreatedAgain(t *testing.T) {
	testenv.OnlyFull(t)
	s := mysqltest.Start(t, mysqltest.Options{Args: []string{"--plugin-load-add=mysql_clone.so"}})
	s.Exec(t, "CREATE DATABASE `gone-库`", "CREATE TABLE `gone-库`.t (id INT)", "CREATE DATABASE `empty-库`", "CREATE DATABASE `émpty`",
		"CREATE DATABASE large", "CREATE TABLE large.t (id INT) AUTOEXTEND_SIZE = 32M", "SET GLOBAL clone_max_data_bandwidth = 16")
	clone, cloned := filepath.Join(s.Dir, "clone"), make(chan error, 1)
	go func() {
		_, err := s.DB.ExecContext(t.Context(), "CLONE LOCAL DATA DIRECTORY = '"+clone+"'")
		cloned <- err
	}()
	testenv.Eventually(t, "the table in the clone", func() bool {
		files, _ := filepath.Glob(filepath.Join(clone, "gone*", "t.ibd"))
		return len(files) > 0
	})
	s.Exec(t, "DROP DATABASE `gone-库`", "SET GLOBAL clone_max_data_bandwidth = 0")
	err := <-cloned
	s.Kill()
	if err := errors.Join(err, os.RemoveAll(s.DataDir), os.Rename(clone, s.DataDir), s.Restart(t.Context())); err != nil {
		t.Fatal(err)
	}
	_, err = s.DB.ExecContext(t.Context(), "CREATE DATABASE `gone-库`")
	t.Logf("before the directory is removed: %v", err)
	if err := removeDroppedDirectories(t.Context(), s.DB, s.DataDir); err != nil {
		t.Fatal(err)
	}
	s.Exec(t, "CREATE DATABASE `gone-库`", "CREATE TABLE `empty-库`.t (id INT)", "CREATE TABLE `émpty`.t (id INT)")
}

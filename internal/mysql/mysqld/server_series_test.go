package mysqld

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/mysql/install"
)

// A package upgrade can replace mysqld with another release series while the agent keeps running.
// The agent must refuse to start the new mysqld.
func TestStartRejectsMysqldOfDifferentReleaseSeries(t *testing.T) {
	program := filepath.Join(t.TempDir(), "mysqld")
	installRelease := func(release string) {
		t.Helper()
		_ = os.Rename(program, program+".old")
		if err := os.WriteFile(program, []byte("#!/bin/sh\necho 'mysqld  Ver "+release+"'\n"), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	installRelease("9.6.0")
	in, err := install.Find(t.Context(), install.Options{Basedir: program})
	if err != nil {
		t.Fatal(err)
	}
	s, err := Open(Config{Install: in, Dir: mysqltest.Dir(t), ServerID: 7})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	installRelease("9.7.4")
	if _, _, err := s.launch(t.Context()); !strings.Contains(fmt.Sprint(err), "replaced by another series") {
		t.Errorf("launch: %v", err)
	}
}

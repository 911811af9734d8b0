package diagnostics_test

import (
	"os"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/managed"
	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
)

func TestMain(m *testing.M) {
	sqltest.StartComponents = managed.StartComponents
	os.Exit(m.Run())
}

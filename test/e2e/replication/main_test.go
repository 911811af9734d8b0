// Package replication tests that followers hold the same data as the master: DDL, nondeterministic
// statements, consistency checks and schema change tools.
package replication

import (
	"testing"

	"github.com/phxsql/phxsql/test/e2e/fixture"
)

func TestMain(m *testing.M) { fixture.Main(m) }

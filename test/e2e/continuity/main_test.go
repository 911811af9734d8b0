// Package continuity tests that open transactions and named locks survive a change of master, and that nothing
// continues unless that is safe.
package continuity

import (
	"testing"

	"github.com/phxsql/phxsql/test/e2e/fixture"
)

func TestMain(m *testing.M) { fixture.Main(m) }

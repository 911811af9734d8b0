// Package operations tests rolling restarts, secret rotation, log retention and large data sets.
package operations

import (
	"testing"

	"github.com/phxsql/phxsql/test/e2e/fixture"
)

func TestMain(m *testing.M) { fixture.Main(m) }

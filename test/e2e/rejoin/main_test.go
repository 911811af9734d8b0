// Package rejoin tests that a node that failed with work in flight returns with the same data as
// the other members.
package rejoin

import (
	"testing"

	"github.com/phxsql/phxsql/test/e2e/fixture"
)

func TestMain(m *testing.M) { fixture.Main(m) }

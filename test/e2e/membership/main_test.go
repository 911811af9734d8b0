// Package membership tests how clusters form, grow and shrink, and how members are cloned,
// verified, rebuilt and allowed to catch up.
package membership

import (
	"testing"

	"github.com/phxsql/phxsql/test/e2e/fixture"
)

func TestMain(m *testing.M) { fixture.Main(m) }

// Package upgrade tests clusters that mix releases of PhxSQL or of MySQL.
package upgrade

import (
	"testing"

	"github.com/phxsql/phxsql/test/e2e/fixture"
)

func TestMain(m *testing.M) { fixture.Main(m) }

// Package failover tests changes of master: kills, partitions, power loss, hung servers,
// switchovers and the fault drill.
package failover

import (
	"testing"

	"github.com/phxsql/phxsql/test/e2e/fixture"
)

func TestMain(m *testing.M) { fixture.Main(m) }

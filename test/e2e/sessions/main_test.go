// Package sessions runs generated client sessions on a cluster, across switchovers and kills, and
// compares their results with a stock MySQL server. Its test opens hundreds of connections at once,
// so test/run runs no other cluster at the same time.
package sessions

import (
	"testing"

	"github.com/phxsql/phxsql/test/e2e/fixture"
)

func TestMain(m *testing.M) { fixture.Main(m) }

// Package sessions compares generated client sessions across switchovers and kills with a stock
// server. Its test opens hundreds of connections at once, so test/run runs no other cluster beside it.
package sessions

import (
	"testing"

	"github.com/phxsql/phxsql/test/e2e/fixture"
)

func TestMain(m *testing.M) { fixture.Main(m) }

// Package incidents is a drill with faults that follow the workload: statements that fill a disk, exhaust
// memory or crash their server, lock pile-ups and connection storms. Each fault hits a cluster and, at the same
// time, one stock server under a supervisor, which is the oracle.
package incidents

import (
	"testing"

	"github.com/phxsql/phxsql/test/e2e/fixture"
)

func TestMain(m *testing.M) { fixture.Main(m) }

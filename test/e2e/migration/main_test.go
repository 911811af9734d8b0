// Package migration tests imports from other servers, cutover, failback and standby clusters.
package migration

import (
	"testing"

	"github.com/phxsql/phxsql/test/e2e/fixture"
)

func TestMain(m *testing.M) { fixture.Main(m) }

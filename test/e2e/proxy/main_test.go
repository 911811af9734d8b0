// Package proxy tests what clients see on the read-write and read-only ports: authentication,
// fresh reads and the outcomes of interrupted commands.
package proxy

import (
	"testing"

	"github.com/phxsql/phxsql/test/e2e/fixture"
)

func TestMain(m *testing.M) { fixture.Main(m) }

// Package recovery tests backups, point-in-time restores and undo.
package recovery

import (
	"testing"

	"github.com/phxsql/phxsql/test/e2e/fixture"
)

func TestMain(m *testing.M) { fixture.Main(m) }

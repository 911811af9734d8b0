// Package rejoin tests nodes that fail while work is in flight. After a node rejoins, it must have
// the same data as the other members.
package rejoin

import (
	"testing"

	"github.com/phxsql/phxsql/test/e2e/fixture"
)

func TestMain(m *testing.M) { fixture.Main(m) }

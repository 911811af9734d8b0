package relay_test

import (
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/replication/relay"
)

// The package's own tests cannot import what imports the package.
func init() { relay.MendCascades = rowevent.MendCascades }

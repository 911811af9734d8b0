package relay_test

import (
	"github.com/phxsql/phxsql/internal/replication/relay"
	"github.com/phxsql/phxsql/internal/rowlog"
)

// The package's own tests cannot import what imports the package.
func init() { relay.MendCascades = rowlog.MendCascades }

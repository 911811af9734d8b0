package agent

import (
	"context"
	"path/filepath"

	"github.com/phxsql/phxsql/internal/platform/migrations"
)

// nodeMigrations change the node's own files. They run before any component has started.
var nodeMigrations = migrations.List[*Agent]{
	{Name: "record the owner of the master key", Apply: func(_ context.Context, a *Agent) error { return a.keyStore.AdoptOwnerless() }},
}

// migrate runs the pending migrations of the node's files.
func (a *Agent) migrate(ctx context.Context) error {
	record := migrations.File(filepath.Join(a.cfg.Node.DataDir, "migrations.json"))
	return nodeMigrations.Run(ctx, a, migrations.Options{Record: record, AtLeast: a.peers.AtLeast, Logger: a.log})
}

package agent

import (
	"context"
	"path/filepath"

	"github.com/phxsql/phxsql/internal/cluster/clients/clientlog"
	"github.com/phxsql/phxsql/internal/cluster/clients/passwords"
	"github.com/phxsql/phxsql/internal/platform/migrations"
	"github.com/phxsql/phxsql/internal/platform/release"
)

// nodeMigrations change the node's own files. They run before any component has started.
var nodeMigrations = migrations.List[*Agent]{
	{Name: "record the owner of the master key", Apply: func(_ context.Context, a *Agent) error { return a.keyStore.AdoptOwnerless() }},
	{Name: "delete the files of the password cache", RepeatUntil: release.V5, Apply: func(_ context.Context, a *Agent) error {
		return passwords.DeleteFiles(a.cfg.Node.DataDir)
	}},
	{Name: "remove the values from the slow query log", RepeatUntil: release.V5, Apply: func(_ context.Context, a *Agent) error {
		return clientlog.RemoveValues(a.cfg.Node.DataDir, a.keyStore)
	}},
}

// migrate runs the pending migrations of the node's files.
func (a *Agent) migrate(ctx context.Context) error {
	return nodeMigrations.Run(ctx, a, migrations.Options{Record: a.migrationRecord(), AtLeast: a.peers.AtLeast, Logger: a.log})
}

func (a *Agent) migrationRecord() migrations.File {
	return migrations.File(filepath.Join(a.cfg.Node.DataDir, "migrations.json"))
}

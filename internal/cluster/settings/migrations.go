package settings

import (
	"context"

	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/platform/migrations"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// migrationsKey is the record of clusterMigrations. A restored cluster does not inherit it.
const migrationsKey journal.Key[int] = "cluster.migrations"

// clusterMigrations change the replicated settings. They can read the server, which has applied the
// whole log, but it may be read-only. A step that fails during a promotion prevents that promotion.
var clusterMigrations = migrations.List[*Shared]{
	{Name: "choose the default for foreign keys", Apply: chooseForeignKeys},
}

// Migrate runs the pending migrations of the cluster. Call it during each promotion, before the server
// restarts for changed options. Shared.Run runs those that have waited for the cluster's version.
func (sh *Shared) Migrate(ctx context.Context) error {
	sh.migrating.Lock()
	defer sh.migrating.Unlock()
	return clusterMigrations.Run(ctx, sh, migrations.Options{Record: migrationRecord{sh}, AtLeast: sh.o.Peers.AtLeast, Logger: sh.o.Logger})
}

// migrationRecord implements migrations.Record with migrationsKey.
type migrationRecord struct{ *Shared }

func (r migrationRecord) Load() (done int, err error) {
	s, _ := r.o.Journal.Settings()
	return migrationsKey.Get(s), nil
}

func (r migrationRecord) Store(ctx context.Context, done int) error {
	_, err := migrationsKey.Store(ctx, r.Change, "", done)
	return err
}

// chooseForeignKeys sets NativeForeignKeysKey. Releases up to 1.0 ran MySQL with its default, which
// logs cascades. Readers of the binary log may depend on that if the data has cascading foreign keys.
func chooseForeignKeys(ctx context.Context, sh *Shared) error {
	if s, _ := sh.o.Journal.Settings(); NativeForeignKeysKey.IsSet(s) {
		return nil
	}
	native := true
	if mysqld.CanLogCascades(sh.o.Server.Install().Version) {
		cascades, err := sh.o.Server.Tables.Cascades(ctx)
		if err != nil {
			return err
		}
		native = len(cascades) == 0
	}
	_, err := NativeForeignKeysKey.Store(ctx, sh.Change, "", native)
	return err
}

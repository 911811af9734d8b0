package settings

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/admin/remedy"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/mysql/rowsafety"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// A cluster uses InnoDB's native foreign keys, unless an operator sets innodb_native_foreign_keys.
// The exception is a cluster that PhxSQL 1.0 or earlier has run with MySQL's default, and that has
// cascading foreign keys. Its readers of the binary log may depend on logged cascades, so it keeps
// them until an operator decides; see chooseForeignKeys.

// NativeForeignKeysKey is the key of the setting that holds the cluster's default for
// innodb_native_foreign_keys.
const NativeForeignKeysKey journal.Key[bool] = "engine.native_foreign_keys"

// cascadesEvery is how often a master with foreign keys in the SQL layer looks for cascading keys.
const cascadesEvery = 10 * time.Second

// keepsLoggedCascades reports whether the cluster's default is MySQL's SQL layer.
func keepsLoggedCascades(s *journal.Settings) bool {
	native, decided := NativeForeignKeysKey.Lookup(s)
	return decided && !native
}

// logsCascades reports whether a server with the given configuration executes foreign key actions
// in the SQL layer.
func (sh *Shared) logsCascades(c *config.Config, s *journal.Settings) bool {
	return mysqld.LogsCascades(sh.o.Server.Install().Version, c.Engine.Options, keepsLoggedCascades(s))
}

// checkForeignKeys returns an error if the proposed configuration has native foreign keys, but needs
// the SQL layer. The parameters are those of checkPinned.
func (sh *Shared) checkForeignKeys(ctx context.Context, now *journal.Settings, common config.Common, values map[string]string) error {
	current, _ := Resolve(*sh.file(), now) // conflicts with this node's file do not affect the options
	next, _ := sh.file().WithCommon(common).Overlay(values)
	if sh.o.Witness || sh.logsCascades(&next, now) {
		return nil
	}
	switches := sh.logsCascades(&current, now)
	if mysqld.CascadeTriggers(next.Engine.Options) && (switches || !mysqld.CascadeTriggers(current.Engine.Options)) {
		return api.BadRequest("bad_setting", "enable_cascade_triggers has no effect with native foreign keys",
			"leave enable_cascade_triggers off, or set mysqld.innodb_native_foreign_keys to OFF")
	}
	if !switches {
		return nil
	}
	reasons, err := NeedLoggedCascades(ctx, sh.o.Server)
	if err != nil {
		return api.Unavailable(problem.NoMaster, "cannot check the triggers: "+err.Error(), "retry when the cluster has a master")
	}
	if len(reasons) > 0 {
		return api.BadRequest("bad_setting", "with native foreign keys, "+strings.Join(reasons, "; and "), "change these triggers first")
	}
	return nil
}

// NeedLoggedCascades describes the triggers of a server that would stop the followers if the
// cluster used native foreign keys.
func NeedLoggedCascades(ctx context.Context, server *mysqld.Server) (reasons []string, err error) {
	query := func(text string) ([][]string, error) { return table.Strings(ctx, server.DB(), text) }
	return rowsafety.Session{Query: query}.NeedLoggedCascades(func(_, _ string) bool { return true })
}

// watchCascades lists the tables with cascading foreign keys while this node is a master whose
// server executes them in the SQL layer. It runs until ctx is canceled.
func (k optionKeeper) watchCascades(ctx context.Context) {
	var due time.Time
	for now := range retry.Every(ctx, optionsEvery) {
		last := k.loop.Last()
		if last == nil || !last.Serves() || !k.o.Server.Options.LogsCascades() {
			k.cascadeParents.Store(nil)
			due = time.Time{}
			continue
		}
		if now.Before(due) {
			continue
		}
		due = now.Add(cascadesEvery)
		cascades, err := k.o.Server.Tables.Cascades(ctx)
		if err != nil {
			k.o.Logger.Debug("foreign keys not listed", telemetry.KeyError, err)
			continue
		}
		k.cascadeParents.Store(new(slices.Sorted(maps.Keys(cascades))))
	}
}

// ForeignKeyRisks reports cascading foreign keys that the master executes in the SQL layer. That is
// a problem, or only a notice if an operator has chosen the SQL layer.
func (sh *Shared) ForeignKeyRisks() (problems, notices []api.Problem) {
	parents := sh.cascadeParents.Load()
	if parents == nil || len(*parents) == 0 || !mysqld.NeedsNativeForeignKeys(sh.o.Server.Install().Version) {
		return nil, nil
	}
	risk := api.Problem{
		Name: problem.UnsafeCascades,
		Reason: fmt.Sprintf("MySQL %s executes the foreign key actions of %s in its SQL layer, which can leave orphans "+
			"and commit a part of a statement", sh.o.Server.Install().Version.Release(), display.List(*parents, 3)),
	}
	if native, set := mysqld.NativeForeignKeys(sh.Now().Engine.Options); set && !native {
		return nil, []api.Problem{risk}
	}
	risk.Hint = remedy.Of(risk.Name, remedy.English) + " To keep them and accept the risk, set the option to OFF."
	return []api.Problem{risk}, nil
}

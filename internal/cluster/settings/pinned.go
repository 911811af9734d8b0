package settings

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// The result of a generated column can depend on variables such as div_precision_increment;
// table.PinnedVariables lists them. Every member computes the column with its own global value of
// the variable. A new value would reach the members at different times, and would not reach
// existing sessions or open tables, so the results could differ. A change of such a variable is
// therefore refused while a table depends on it.

// pinnedDefaults holds MySQL's default for each of table.PinnedVariables.
var pinnedDefaults = map[string]string{
	"div_precision_increment": "4", "block_encryption_mode": "aes-128-ecb", "lc_time_names": "en_US", "default_week_format": "0",
}

// pinnedValues returns the values of table.PinnedVariables in a configuration, in lowercase.
func pinnedValues(c *config.Config) map[string]string {
	values := map[string]string{}
	for name, standard := range pinnedDefaults {
		values[name] = strings.ToLower(cmp.Or(c.SharedValue(config.OptionKey(name)), standard))
	}
	return values
}

// checkPinned returns an error if the proposed configuration would change one of
// table.PinnedVariables while a table depends on that variable. The proposed configuration consists
// of the shared mysqld options (common) and the cluster settings (values).
func (sh *Shared) checkPinned(ctx context.Context, now *journal.Settings, common config.Common, values map[string]string) error {
	// Ignore the errors. They report settings that conflict with this node's configuration file,
	// and such conflicts do not affect the mysqld options.
	current, _ := Resolve(*sh.file(), now)
	next, _ := sh.file().WithCommon(common).Overlay(values)
	before, after := pinnedValues(&current), pinnedValues(&next)
	for _, name := range slices.Sorted(maps.Keys(after)) {
		if before[name] == after[name] {
			continue
		}
		table, err := sh.o.Dependent(ctx, name)
		if err != nil {
			return api.Unavailable(problem.NoMaster, fmt.Sprintf("cannot determine whether a table depends on %s: %v", name, err),
				"retry when the cluster has a master")
		}
		if table != "" {
			return api.BadRequest("bad_setting", fmt.Sprintf("%s cannot be changed while %s has expressions that depend on it", name, table),
				"drop these generated columns, indexes or constraints, change the option, and add them again")
		}
	}
	return nil
}

// notePinned runs after settings have been applied to the server. It calls Options.PinnedChanged if
// these settings changed any of table.PinnedVariables.
func (sh *Shared) notePinned(applied *effective) {
	if values := pinnedValues(&applied.Config); !maps.Equal(values, *sh.pinned.Load()) {
		sh.o.PinnedChanged()
		sh.pinned.Store(&values)
	}
}

// applyPinned brings the global values of table.PinnedVariables up to date on a follower's server.
// It runs before the server receives the transactions at the given log position, because they may
// create a table that depends on a new value. The replication applier adopts the new global value
// when it receives that DDL; see source.Variables.
func (sh *Shared) applyPinned(ctx context.Context, at journal.Point) error {
	if c, _ := Resolve(*sh.file(), at.Settings); maps.Equal(pinnedValues(&c), *sh.pinned.Load()) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	if err := sh.o.Journal.WaitThrough(ctx, at.Instance); err != nil {
		return err
	}
	sh.reload()
	_, _, err := sh.apply(ctx)
	return err
}

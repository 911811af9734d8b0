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
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// Every member computes generated columns with its own global values of table.PinnedVariables. A
// change of these values reaches the members at different times, and does not reach existing
// sessions or open tables. It is therefore refused while a table depends on the variable.

// pinnedDefaults holds MySQL's default for each of table.PinnedVariables.
var pinnedDefaults = map[string]string{"div_precision_increment": "4", "block_encryption_mode": "aes-128-ecb", "lc_time_names": "en_US"}

// pinnedValues returns the values of table.PinnedVariables in a configuration, in lowercase.
func pinnedValues(c *config.Config) map[string]string {
	values := map[string]string{}
	for name, standard := range pinnedDefaults {
		values[name] = strings.ToLower(cmp.Or(c.SharedValue(config.OptionKey(name)), standard))
	}
	return values
}

// checkPinned refuses new common options and cluster settings if they change a variable on which a
// table depends.
func (sh *Shared) checkPinned(ctx context.Context, now *journal.Settings, common config.Common, values map[string]string) error {
	// Settings that conflict with the file do not affect the options.
	current, _ := Resolve(*sh.o.File, now)
	next, _ := sh.o.File.WithCommon(common).Overlay(values)
	before, after := pinnedValues(&current), pinnedValues(&next)
	for _, name := range slices.Sorted(maps.Keys(after)) {
		if before[name] == after[name] {
			continue
		}
		table, err := sh.o.Dependent(ctx, name)
		if err != nil {
			return api.Unavailable("no_master", fmt.Sprintf("cannot determine whether a table depends on %s: %v", name, err),
				"retry when the cluster has a master")
		}
		if table != "" {
			return api.BadRequest("bad_setting", fmt.Sprintf("%s cannot be changed while %s has expressions that depend on it", name, table),
				"drop these generated columns, indexes or constraints, change the option, and add them again")
		}
	}
	return nil
}

// notePinned calls Options.PinnedChanged if the settings that have just been applied to the server
// have changed any of table.PinnedVariables.
func (sh *Shared) notePinned(applied *effective) {
	if values := pinnedValues(&applied.Config); !maps.Equal(values, *sh.pinned.Load()) {
		sh.o.PinnedChanged()
		sh.pinned.Store(&values)
	}
}

// applyPinned applies a change of table.PinnedVariables before a follower receives the transactions
// at a log position. These transactions may create a table that depends on the new value. The
// applier adopts that value when it receives the DDL; see relay.Variables.
func (sh *Shared) applyPinned(ctx context.Context, at journal.Point) error {
	if c, _ := Resolve(*sh.o.File, at.Settings); maps.Equal(pinnedValues(&c), *sh.pinned.Load()) {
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

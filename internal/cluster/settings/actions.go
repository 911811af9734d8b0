package settings

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/proxy"
)

// actionVariables are global variables for which an assignment triggers an action on one server, as
// in SET GLOBAL innodb_buffer_pool_dump_now = ON. They cannot be stored as settings, for two
// reasons. Assigning the same value again must repeat the action. Also, an assignment to a variable
// such as innodb_monitor_enable adds to the earlier ones instead of replacing them.
var actionVariables = []string{
	"innodb_buffer_pool_dump_now", "innodb_buffer_pool_load_abort", "innodb_buffer_pool_load_now", "innodb_ft_aux_table",
	"innodb_monitor_disable", "innodb_monitor_reset", "innodb_monitor_reset_all", "innodb_monitor_enable",
}

// cutActions separates the assignments to actionVariables from a change.
func cutActions(c proxy.GlobalChange) (rest proxy.GlobalChange, actions map[string]string) {
	actions, c.Set = maps.Clone(c.Set), maps.Clone(c.Set)
	maps.DeleteFunc(actions, func(name, _ string) bool { return !slices.Contains(actionVariables, name) })
	maps.DeleteFunc(c.Set, func(name, _ string) bool { return slices.Contains(actionVariables, name) })
	return c, actions
}

// perform executes the given assignments on this node's server, in the order of actionVariables.
func (sh *Shared) perform(ctx context.Context, actions map[string]string) error {
	for _, name := range actionVariables {
		value, ok := actions[name]
		if !ok {
			continue
		}
		err := sh.o.Server.Exec(ctx, "set "+name, "SET GLOBAL "+name+" = ?", sqladmin.GlobalValue(value))
		if refused, ok := errors.AsType[*mysql.MySQLError](err); ok {
			return serverRefusal(refused)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

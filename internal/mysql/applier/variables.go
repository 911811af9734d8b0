package applier

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// DDLVariables are the session variables that can change the result of DDL, and that MySQL does not log.
var DDLVariables = []string{
	"block_encryption_mode", "default_week_format", "div_precision_increment", "innodb_ft_enable_stopword",
	userStopwords, "max_sort_length", "old_alter_table", "restrict_fk_on_non_standard_key", "sql_quote_show_create",
}

// ReadThreads is the name of a session variable that MySQL does not write to the binary log. It
// affects only DDL that assigns values to existing rows, such as adding an AUTO_INCREMENT column.
const ReadThreads = "innodb_parallel_read_threads"

// ErrValueInUse means that a global variable cannot change until the applier has executed a statement.
var ErrValueInUse = errors.New("a replicated statement still needs the current value")

// Variables sets the session variables of the replication applier. An applier thread copies
// the global variables when it starts. Variables therefore changes the global variables,
// restarts the applier, and then restores the global variables.
//
// The innodb_* variables are an exception, because a thread copies them on first use rather than at
// its start. Their global values are therefore restored only when the applier next stops or
// restarts. Until then, new client sessions inherit the applier's values, which is harmless because
// these variables do not affect query results.
type Variables struct {
	// Interrupt, if set, aborts a running HeldAlter: an ALTER TABLE that this follower has started
	// before the master has committed it. Variables.Use calls Interrupt when the applier
	// needs values other than the global ones, because a HeldAlter always runs with the global
	// values. Variables.Restart always calls it, and Variables.ChangeGlobal after a change.
	Interrupt func()

	replica *Replica

	// Replica.mu guards the fields that are not atomic.
	requested  map[string]string
	statement  string            // the GTID of the statement that needs requested; empty after replication has stopped
	current    map[string]string // the running applier's value of each variable
	displaced  map[string]string // the original global values of the overridden variables
	overridden atomic.Bool       // the applier's values differ from the global ones
	unknown    atomic.Bool       // the applier may have other values than current, as after a failed stop or start

	startFailure atomic.Pointer[error] // the result of the latest start; the server does not report it
}

// Overridden reports whether the applier may use values that differ from the global ones.
func (v *Variables) Overridden() bool { return v.overridden.Load() || v.unknown.Load() }

// Use sets the applier's session variables to the given values, where an empty value stands for
// NULL. All other variables get their global values. A change requires a restart of the applier.
// Before that restart, Use waits until the server has executed the given GTID set. The argument
// statement is the GTID of the transaction that needs the values.
func (v *Variables) Use(ctx context.Context, executed, statement string, values map[string]string) error {
	v.replica.mu.Lock()
	global, wanted, err := v.resolve(ctx, values)
	unchanged := maps.Equal(wanted, v.current) && !v.unknown.Load()
	if err == nil && unchanged && values != nil {
		v.requested = values // they must survive a restart, even if the global values change meanwhile
		v.statement = statement
	}
	v.replica.mu.Unlock()
	if err != nil {
		return err
	}
	if v.Interrupt != nil && (!unchanged || !maps.Equal(wanted, global)) {
		v.Interrupt()
	}
	if unchanged {
		return nil
	}
	return v.restartAfter(ctx, executed, func(context.Context) error {
		v.requested = values
		v.statement = statement
		return nil
	})
}

// Restart replaces the applier's threads with new ones that have the same variables. It first waits
// until the server has executed the given GTID set.
func (v *Variables) Restart(ctx context.Context, executed string) error {
	if v.Interrupt != nil { // a HeldAlter can block the applier until later transactions are sent
		v.Interrupt()
	}
	return v.restartAfter(ctx, executed, noWork)
}

// ChangeGlobal calls change, which sets the named global variable. If the applier gets its value through that
// variable, the call waits while the applier starts. Either value could otherwise replace the other.
// It returns ErrValueInUse if the applier may have yet to copy the variable for a statement.
func (v *Variables) ChangeGlobal(ctx context.Context, name string, change func() error) error {
	if !slices.Contains(controlledVariables(), name) {
		return change()
	}
	v.replica.mu.Lock()
	defer v.replica.mu.Unlock()
	if copiedOnFirstUse(name) {
		if err := v.checkUnused(ctx, name); err != nil {
			return err
		}
	}
	err := change()
	if wire.IsServerError(err) { // nothing has changed
		return err
	}
	if err == nil {
		delete(v.displaced, name)
	}
	if copiedOnFirstUse(name) {
		v.unknown.Store(true)
	}
	if v.Interrupt != nil { // Use would not notice the change if a later one reverts it
		v.Interrupt()
	}
	return err
}

// checkUnused returns ErrValueInUse if the statement that has requested the variable has not committed. The caller holds Replica.mu.
func (v *Variables) checkUnused(ctx context.Context, name string) error {
	if _, needed := v.requested[name]; !needed || v.statement == "" {
		return nil
	}
	if committed, err := v.replica.HasExecuted(ctx, v.statement, time.Millisecond); err != nil || committed {
		return err
	}
	return ErrValueInUse
}

func controlledVariables() []string {
	return append(slices.Clone(DDLVariables), ReadThreads, ServerStopwords)
}

func copiedOnFirstUse(name string) bool { return strings.HasPrefix(name, "innodb_") }

// restartAfter suspends the applier once the server has executed a GTID set.
func (v *Variables) restartAfter(ctx context.Context, executed string, work func(context.Context) error) error {
	if err := v.replica.AwaitExecuted(ctx, executed); err != nil {
		return err
	}
	return v.replica.suspend(ctx, suspension{threads: applierOnly, tolerance: v.replica.tolerateReaders, work: work})
}

// startWith calls f to start the applier with the given values. The caller holds Replica.mu.
func (v *Variables) startWith(ctx context.Context, values map[string]string, f func(context.Context) error) (err error) {
	defer func() {
		v.startFailure.Store(new(err))
		v.unknown.Store(err != nil)
	}()
	if err := v.restoreGlobals(ctx); err != nil {
		return err
	}
	global, wanted, err := v.resolve(ctx, values)
	if err != nil {
		return err
	}
	if err := v.replaceMissingStopwords(ctx, global, wanted); err != nil {
		return err
	}
	v.requested, v.current = values, wanted
	v.overridden.Store(!maps.Equal(global, wanted))
	if !v.overridden.Load() {
		return f(ctx)
	}
	var newest uint64
	if err := v.replica.QueryRow(ctx, "list sessions",
		"SELECT MAX(id) FROM information_schema.processlist WHERE user <> 'unauthenticated user'", &newest); err != nil {
		return err
	}
	afterward, own := maps.Clone(global), map[string]string{}
	v.displaced = map[string]string{}
	for _, name := range sqladmin.ChangedOptions(global, wanted) {
		v.displaced[name] = global[name]
		if copiedOnFirstUse(name) {
			afterward[name] = wanted[name]
		} else if sqladmin.AgentSessionVariables()[name] == "" {
			own[name] = global[name]
		}
	}
	defer v.replica.DisplaceDefaults(own)()
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), sqladmin.CleanupTimeout)
		defer cancel()
		if !maps.Equal(wanted, afterward) {
			failed := v.setGlobals(ctx, wanted, afterward)
			if failed == nil { // if the globals could not be restored, the applier's next start or stop tries again
				maps.DeleteFunc(v.displaced, func(name, value string) bool { return afterward[name] == value })
			}
			err = errors.Join(err, failed, v.endClientsAfter(ctx, newest))
		}
		if own["div_precision_increment"] != "" || own["block_encryption_mode"] != "" {
			err = errors.Join(err, v.closeTables(ctx))
		}
	}()
	if err := v.setGlobals(ctx, global, wanted); err != nil {
		return err
	}
	return f(ctx)
}

// endClientsAfter kills the client sessions whose connection IDs are greater than the given ID.
// These sessions may have begun while the global variables were temporarily set to the applier's
// values. The donor's sessions of a clone remain, because they evaluate no SQL.
func (v *Variables) endClientsAfter(ctx context.Context, newest uint64) error {
	newer := sqladmin.IsClientSession + " AND " + sqladmin.IsNotClone + " AND id > " + strconv.FormatUint(newest, 10)
	ids, err := v.replica.blockers.IDs(ctx, "SELECT id FROM information_schema.processlist WHERE "+newer)
	return errors.Join(err, v.replica.blockers.EndAll(ctx, ids))
}

// closeTables runs FLUSH TABLES, so that generated columns are not computed with stale session
// variables. A table in the table cache keeps some variables, such as div_precision_increment, from
// the session that opened it. All other sessions then compute its generated columns with those
// values.
func (v *Variables) closeTables(ctx context.Context) error {
	conn, end, err := v.replica.Session(ctx)
	if err != nil {
		return fmt.Errorf("close open tables: %w", err)
	}
	defer end()
	// Ignore a lock wait timeout. The server closes the tables that are still in use as soon as the
	// statements that use them end.
	if err := table.Exec(ctx, conn, sqladmin.ShortLockWait, "FLUSH LOCAL TABLES"); err != nil && !wire.HasCode(err, wire.CodeLockWaitTimeout) {
		return fmt.Errorf("close open tables: %w", err)
	}
	return nil
}

func (v *Variables) restoreGlobals(ctx context.Context) error {
	if len(v.displaced) == 0 {
		return nil
	}
	global, _, err := v.resolve(ctx, nil)
	for name := range v.displaced {
		if err == nil {
			err = v.setGlobal(ctx, name, global[name])
		}
	}
	if err == nil {
		v.displaced = nil
	}
	return err
}

// resolve computes the variables with which the applier should start. The first result holds the
// server's global values. The second holds the same variables, overridden by the given values.
// Variables that this server lacks are omitted. The caller holds Replica.mu.
func (v *Variables) resolve(ctx context.Context, values map[string]string) (global, wanted map[string]string, err error) {
	names := controlledVariables()
	for name := range values {
		if !slices.Contains(names, name) {
			return nil, nil, fmt.Errorf("set variable %q for replication: this release does not support it (hint: upgrade this node)", name)
		}
	}
	if global, err = sqladmin.ReadVariables(ctx, v.replica.DB(), "SHOW GLOBAL VARIABLES WHERE Variable_name", names); err != nil {
		return nil, nil, err
	}
	for name, own := range v.displaced {
		if global[name] == v.current[name] { // restore the original value only if the variable has not been reconfigured meanwhile
			global[name] = own
		}
	}
	wanted = maps.Clone(global)
	for name, value := range values {
		if _, known := global[name]; known {
			wanted[name] = value
		}
	}
	return global, wanted, nil
}

func (v *Variables) setGlobals(ctx context.Context, from, to map[string]string) (err error) {
	for _, name := range sqladmin.ChangedOptions(from, to) {
		err = errors.Join(err, v.setGlobal(ctx, name, to[name]))
	}
	return err
}

func (v *Variables) setGlobal(ctx context.Context, name, text string) error {
	var value any
	if text != "" {
		value = sqladmin.GlobalValue(text)
	}
	err := v.replica.Exec(ctx, "set "+name, "SET GLOBAL "+name+" = ?", value)
	if text != "" && namesMissingStopwords(name, err) {
		return v.setGlobal(ctx, name, "") // the original value names a table that has been dropped
	}
	return err
}

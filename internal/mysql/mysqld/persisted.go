package mysqld

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// Tools read performance_schema.persisted_variables to learn what SET PERSIST has stored, so the
// node copies the cluster's settings to that table. The copies are only informational: the server
// runs with persisted_globals_load = OFF, and never loads them.

// SetPersisted sets the variables that performance_schema.persisted_variables should list. The next
// call of Apply updates that table.
func (o *Options) SetPersisted(variables map[string]string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.persisted = maps.Clone(variables)
}

// applyPersisted updates performance_schema.persisted_variables from one set of variables to
// another. It skips the variables that the server refuses, such as options that have no system
// variable.
func (o *Options) applyPersisted(ctx context.Context, from, to map[string]string) error {
	for _, name := range sqladmin.ChangedOptions(from, to) {
		var err error
		if value, wanted := to[name]; wanted {
			err = o.Exec(ctx, "persist "+name, "SET PERSIST_ONLY "+name+" = ?", sqladmin.GlobalValue(value))
		} else {
			err = o.Exec(ctx, "reset persisted "+name, "RESET PERSIST IF EXISTS "+name)
		}
		if err != nil && !wire.IsServerError(err) {
			return err
		}
	}
	return nil
}

// removePersisted removes the files that SET PERSIST writes. The server does not apply their
// settings, but still refuses to start if a crash has left one of the files incomplete.
func (c Config) removePersisted() error {
	for _, name := range []string{"mysqld-auto.cnf", "mysqld-auto.cnf.backup"} {
		if err := os.Remove(filepath.Join(c.path(dataName), name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove persisted variables: %w", err)
		}
	}
	return nil
}

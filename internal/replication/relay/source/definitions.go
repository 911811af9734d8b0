package source

import (
	"context"
	"errors"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/tabledef"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/sql/schema"
)

const (
	// definitionTimeout limits each query of an optional read. After a failure, no such read is
	// attempted for definitionBackoff.
	definitionTimeout = 2 * time.Second
	definitionBackoff = time.Second
	// requiredTimeout limits a read without which a transaction cannot be sent. The dump then ends, and
	// the replica reconnects.
	requiredTimeout = time.Minute
	// ddlWaitStep is the timeout of one query that waits for the replica to execute DDL.
	ddlWaitStep = time.Second
)

// definitions holds the definitions of the replica's tables, as of the transaction that a dump is about
// to send. It implements rowevent.Catalog, and reads from the replica what it lacks.
type definitions struct {
	d     *dump
	cache tabledef.Cache
	// awaited is what the replica must execute before its definitions are current: the last DDL, or at
	// first all that it has received. It is empty once the replica has done so.
	awaited string
	retryAt time.Time
}

// handover passes the definitions to the next dump when replication is renewed.
type handover struct {
	sent  *gtid.Set
	cache tabledef.Cache
}

var errDDLPending = errors.New("the server still has DDL to apply")

func newDefinitions(d *dump) *definitions {
	defs := &definitions{d: d, awaited: d.sent.String()}
	if h := d.s.handover.Swap(nil); h != nil && h.sent.Equal(d.sent) {
		defs.cache = h.cache
	}
	return defs
}

// noteStatement must be called after a statement has been sent.
func (f *definitions) noteStatement(g gtid.GTID, events []byte) {
	if f.cache.Invalidate(binlog.AfterGTID(events)) {
		f.awaited = g.String()
		f.d.omitter.Forget()
	}
}

// forget must be called after the replica's tables have changed without a statement in the log.
func (f *definitions) forget() {
	f.cache = tabledef.Cache{}
	f.d.omitter.Forget()
}

// Definition implements rowevent.Catalog.
func (f *definitions) Definition(name table.Name) *tabledef.Definition {
	found := f.cache.Definition(name)
	if found == nil {
		f.tryToRead(name, func(s tabledef.Server) (err error) {
			found, err = f.cache.ReadDefinition(s, name)
			return err
		})
	}
	return found
}

// Dependents implements rowevent.Catalog.
func (f *definitions) Dependents(name table.Name) *tabledef.Dependents {
	found := f.cache.Dependents(name)
	if found == nil {
		f.tryToRead(name, func(s tabledef.Server) (err error) {
			found, err = f.cache.ReadDependents(s, name)
			return err
		})
	}
	return found
}

// tryToRead reads what only makes replication faster. It ignores an error that ends the dump, because
// the dump's next write meets it again.
func (f *definitions) tryToRead(name table.Name, read func(tabledef.Server) error) {
	if f.d.s.o.Tables == nil || time.Now().Before(f.retryAt) {
		return
	}
	err := f.read(f.d.mayAwaitApplier(), func(ctx context.Context) error {
		return read(tabledef.Query(ctx, f.d.s.o.Tables, definitionTimeout))
	})
	if err != nil {
		f.retryAt = time.Now().Add(definitionBackoff)
		f.d.s.logger.Debug("cannot read a table definition", telemetry.KeyName, name.String(), telemetry.KeyError, err)
	}
}

// variableColumns returns a table's generated columns that depend on a session variable. A replica must
// not use these columns to find the row that a row event changes; see rowevent.ColumnOmitter. A missing
// table is no error here, because the applier will report it.
func (f *definitions) variableColumns(t *rowevent.Table) ([]string, error) {
	name := table.Name{Schema: t.Schema, Name: t.Name}
	found := f.cache.Definition(name)
	if found == nil && f.d.s.o.Tables != nil {
		err := f.read(true, func(ctx context.Context) (err error) {
			found, err = f.cache.ReadDefinition(tabledef.Query(ctx, f.d.s.o.Tables, requiredTimeout), name)
			return err
		})
		if err != nil && !errors.Is(err, schema.ErrNotFound) {
			return nil, err
		}
	}
	if found == nil {
		return nil, nil
	}
	return found.VariableColumns, nil
}

// read calls query once the replica's definitions are current. If they are not, it either waits or
// fails. The transactions that have been gathered for a batch stay gathered.
func (f *definitions) read(wait bool, query func(context.Context) error) error {
	return f.d.whileIdle(func(ctx context.Context) error {
		limit := time.Millisecond
		if wait {
			limit = ddlWaitStep
		}
		for f.awaited != "" {
			done, err := f.d.s.o.Tables.HasExecuted(ctx, f.awaited, limit)
			switch {
			case err != nil:
				return err
			case done:
				f.awaited = ""
			case !wait:
				return errDDLPending
			}
		}
		return query(ctx)
	})
}

package agent

import (
	"context"
	"errors"

	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/proxy/changes"
	"github.com/phxsql/phxsql/internal/proxy/programs"
	"github.com/phxsql/phxsql/internal/proxy/state"
)

var errNoServer = errors.New("a witness has no server")

// newPrograms returns the proxy's catalog of stored programs.
func newPrograms(a *Agent) *programs.Catalog {
	c := programs.New(programs.Source{
		Load: func(ctx context.Context) ([]sqladmin.Program, error) {
			if err := a.db.AwaitExecuted(ctx, a.journal.Executed().String()); err != nil {
				return nil, err
			}
			return a.db.Sessions.Programs(ctx)
		},
		CatchUp: func(ctx context.Context) error {
			if a.witness() {
				return errNoServer
			}
			return a.awaitAcknowledged(ctx)
		},
	})
	a.journal.Statements.Subscribe(c)
	return c
}

// newChangeIndex returns the proxy's index of changed tables.
func newChangeIndex(a *Agent) *changes.Index {
	index := changes.New(func(ctx context.Context) (map[string][]string, error) {
		if err := a.db.AwaitExecuted(ctx, a.journal.Executed().String()); err != nil {
			return nil, err
		}
		return a.db.Tables.Cascades(ctx) // whether the master logs them can differ from this server's setting
	})
	a.journal.OnTransaction(index.Record)
	return index
}

// awaitAcknowledged waits until the journal has all transactions that were acknowledged before the call.
func (a *Agent) awaitAcknowledged(ctx context.Context) error {
	i, err := a.group.ReadIndex(ctx)
	if err != nil {
		return err
	}
	return a.journal.WaitThrough(ctx, i)
}

// trackerSettings returns the session state tracking (session_track_*) settings that engine.options
// configures for clients.
func trackerSettings(options map[string]string) (t state.TrackerSettings) {
	for name, value := range options {
		t.Set(mysqld.NormalizeOption(name), value)
	}
	return t
}

package agent

import (
	"context"
	"fmt"
	"io"

	"github.com/phxsql/phxsql/internal/mysql/diagnostics"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/proxy/changes"
	"github.com/phxsql/phxsql/internal/proxy/programs"
	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// newPrograms returns the proxy's catalog of stored programs.
func newPrograms(a *Agent) *programs.Catalog {
	c := programs.New(programs.Source{Load: a.dictionary.Programs, CatchUp: a.awaitAcknowledged})
	a.journal.Statements.Subscribe(c)
	a.inputs.UsePrograms(c)
	return c
}

// newChangeIndex returns the proxy's index of changed tables.
func newChangeIndex(a *Agent) *changes.Index {
	index := changes.New(a.dictionary.Cascades, func(after, through uint64, pass func(uint64, io.Reader) error) error {
		return journal.Between(a.journal.Journal, after, through, pass)
	})
	a.journal.OnTransaction(index.Record)
	return index
}

// traitsAt implements outcome.Tables.
func (a *Agent) traitsAt(ctx context.Context, name table.Name, position uint64) (diagnostics.Traits, error) {
	traits, err := a.dictionary.Traits(ctx, name)
	if err != nil {
		return traits, err
	}
	if err := a.awaitAcknowledged(ctx); err != nil { // the server may have been ahead of this node's journal
		return traits, err
	}
	names := []statement.Name{statement.NameOf(name.Schema), statement.NameOf(name.Name), statement.AnyTrigger} // DROP TRIGGER names no table
	if !traits.Exists || a.claims.RedefinedAfter(names, position) {
		return traits, fmt.Errorf("describe %v: its definition may have changed", name)
	}
	return traits, nil
}

// awaitAcknowledged waits until the journal has all transactions that were acknowledged before the call.
func (a *Agent) awaitAcknowledged(ctx context.Context) error {
	i, err := a.group.ReadIndex(ctx)
	if err != nil {
		return err
	}
	return a.journal.WaitThrough(ctx, i)
}

// catchUp waits until the server has executed all transactions that were acknowledged before the call.
func (a *Agent) catchUp(ctx context.Context) error {
	if err := a.awaitAcknowledged(ctx); err != nil {
		return err
	}
	return accountLog{a}.AwaitApplied(ctx)
}

// trackerSettings returns the session state tracking (session_track_*) settings that engine.options
// configures for clients.
func trackerSettings(options map[string]string) (t state.TrackerSettings) {
	for name, value := range options {
		t.Set(mysqld.NormalizeOption(name), value)
	}
	return t
}

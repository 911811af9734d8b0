package replicator

import (
	"context"
	"errors"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/migration/importer"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/display"
)

// closeCopy makes the copy of an aborted import refuse writes: it disables the imported scheduled
// events, and executes the statements of importer.Abandon. They enter the log before the import
// ends, so no master ever serves the copy without them. A new leader repeats what remains.
func (f *Replicator) closeCopy(ctx context.Context) error {
	own, end, err := f.o.Server.Session(ctx)
	if err != nil {
		return err
	}
	defer end()
	events, err := sqladmin.ListEvents(ctx, own)
	if err != nil {
		return err
	}
	now, _ := f.o.Journal.Settings()
	es := eventsKey.Get(now)
	for _, e := range events {
		if es.owns(e) || !f.mirror.enabled(e) {
			continue
		}
		text, err := e.Statement(ctx, own, false)
		if err == nil {
			err = f.applier.executeAtAbort(ctx, eventStatement(e, text))
		}
		if err != nil && !wire.IsServerError(err) { // the master tries again; see holdEvents
			return err
		}
	}
	statements, err := importer.Abandon(ctx, own)
	if err != nil {
		return err
	}
	for _, text := range statements {
		if err := f.applier.executeAtAbort(ctx, Statement{Text: text}); err != nil {
			return err
		}
	}
	return nil
}

// checkCopyIsOpen refuses to replicate into a copy that an abort has closed, because it would stay
// read-only after the cut-over.
func (n *node) checkCopyIsOpen(ctx context.Context) error {
	own, end, err := n.o.Server.Session(ctx)
	if err != nil {
		return err
	}
	defer end()
	closed, err := importer.AbandonedDatabases(ctx, own)
	if err != nil || len(closed) == 0 {
		return err
	}
	return api.Refused("copy_abandoned", "an aborted import has left these databases read-only: "+display.List(closed, maxNamed),
		"resume it with 'phxsql import' or 'phxsql standby create'")
}

// cannotClose reports whether closeCopy would fail again with an error.
func cannotClose(err error) bool {
	return wire.IsServerError(err) || errors.Is(err, errTooManyFailures)
}

// executeAtAbort is like execute, but ends the sessions that block the statement.
func (a *applier) executeAtAbort(ctx context.Context, s Statement) error {
	a.injector.mu.Lock()
	defer a.injector.mu.Unlock()
	s.atAbort = true
	voidedAt := a.voidedAt()
	g, err := a.inject(ctx, s)
	if err != nil {
		return err
	}
	if err := a.applyNow(ctx, cutoverTimeout, voidedAt); err != nil && !errors.Is(err, errStateChanged) {
		return err
	}
	return a.outcome(ctx, g)
}

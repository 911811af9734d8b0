package inputs

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/charset"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

const (
	// maxHeld limits the tables that are held for one command at a time. Each takes a connection. A
	// statement that numbers the rows of a further table is refused when it commits.
	maxHeld = 32
	// holdTimeout is how long a commit waits until a watch holds the table that it creates.
	holdTimeout = time.Second
	// idleTimeout ends a watch whose connection executes nothing, in case its response was lost.
	idleTimeout = 5 * time.Second
)

// errDocumentID refuses a table whose rows followers could not insert again.
var errDocumentID = errors.New("the table has a column FTS_DOC_ID and no key; add a primary key first")

// watch monitors one command that may number rows. It locks the affected tables, so that no such
// ALTER commits undetected, and lets all other DDL proceed.
type watch struct {
	m          *Master
	connection uint32
	wanted     []table.Name // tables that are not held yet; like holds, used only by run
	holds      map[table.Name]*sqladmin.TableHold
	anyTable   bool // the command does not name all tables
	created    chan newTable

	mu       sync.Mutex
	prepared map[string]bool // tables whose inputs are in the log, for the ALTER that runs now
}

// newTable asks a watch to hold a table on which its command is about to commit DDL.
type newTable struct {
	name table.Name
	held chan struct{}
}

func foldedName(t table.Name) string { return strings.ToLower(t.Quoted()) }

// setPrepared records whether a table's inputs are in the log, and returns the previous value.
func (w *watch) setPrepared(t table.Name, prepared bool) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	was := w.prepared[foldedName(t)]
	w.prepared[foldedName(t)] = prepared
	return was
}

func (w *watch) isPrepared(t table.Name) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.prepared[foldedName(t)]
}

// commits is called by the tail for DDL of the command, and reports whether its inputs are in the log.
// The watch can be nil.
func (w *watch) commits(ctx context.Context, t table.Name) (prepared bool) {
	if w == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, holdTimeout)
	defer cancel()
	request := newTable{t, make(chan struct{})}
	select {
	case w.created <- request:
		select {
		case <-request.held:
		case <-ctx.Done():
		}
	case <-ctx.Done():
	}
	return w.setPrepared(t, false)
}

// hold requests the locks on the wanted tables. Those that do not exist yet stay wanted.
func (w *watch) hold(ctx context.Context) error {
	var missing []table.Name
	for _, t := range w.wanted {
		if h := w.holds[t]; h != nil && h.Failed() {
			h.Close()
			delete(w.holds, t)
		}
		if w.holds[t] != nil {
			continue
		}
		if len(w.holds) == maxHeld {
			missing = append(missing, t)
			continue
		}
		switch h, err := w.m.o.Server.Hold(ctx, t); {
		case err == nil:
			w.holds[t] = h
		case wire.IsServerError(err):
			missing = append(missing, t)
		default:
			return err
		}
	}
	w.wanted = missing
	return nil
}

// run monitors the command until ctx is canceled or the connection has been idle for idleTimeout.
func (w *watch) run(ctx context.Context) {
	backoff := retry.Backoff{Min: 2 * time.Millisecond, Max: 50 * time.Millisecond}
	for active := time.Now(); time.Since(active) < idleTimeout; {
		select {
		case <-ctx.Done():
			return
		case t := <-w.created:
			w.follow(ctx, t.name)
			close(t.held)
			backoff.Reset()
		case <-time.After(backoff.Next()):
		}
		_, statement, err := w.m.o.Server.Activity(ctx, w.connection)
		if err != nil {
			continue
		}
		if statement != "" {
			active = time.Now()
		}
		for t := range w.holds {
			if err := w.step(ctx, t); err != nil && ctx.Err() == nil {
				w.m.o.Logger.Debug("table not checked", telemetry.KeyName, t.String(), telemetry.KeyError, err)
			}
		}
	}
}

// follow holds the tables that DDL on t can make available to later statements of the command.
func (w *watch) follow(ctx context.Context, t table.Name) {
	if h := w.holds[t]; h != nil && h.Failed() || h == nil && w.anyTable {
		w.wanted = append(w.wanted, t)
	} else if h != nil && !w.anyTable && len(w.wanted) > 0 && len(w.holds) == maxHeld {
		h.Close() // a long script works through its tables in order
		delete(w.holds, t)
		w.wanted = append(w.wanted, t)
	}
	if err := w.hold(ctx); err != nil && ctx.Err() == nil {
		w.m.o.Logger.Warn("table not locked", telemetry.KeyName, t.String(), telemetry.KeyError, err)
	}
}

// step logs the inputs of an ALTER that is ready for that, and yields the lock to any other waiter.
func (w *watch) step(ctx context.Context, t table.Name) error {
	server, hold := w.m.o.Server, w.holds[t]
	if !hold.Granted() { // from here on, no DDL on the table can commit
		return nil
	}
	c, err := server.TableLocks(ctx, t, w.connection)
	if err != nil {
		return err
	}
	if !c.Alters {
		w.setPrepared(t, false)
	}
	if c.Alters && c.Excludes && !w.isPrepared(t) {
		_, statement, err := server.Activity(ctx, w.connection)
		if err != nil {
			return err
		}
		if n, ok := numberingOn(t, statement); ok && c.Written {
			return nil
		} else if ok {
			if err := w.prepare(ctx, t, n); err != nil {
				return w.abort(ctx, t, err)
			}
			return w.renew(ctx, t)
		}
	}
	if c.Waits || c.Awaited && !c.Alters {
		return w.renew(ctx, t)
	}
	return nil
}

// numberingOn reads a statement from the process list, which does not show its sql_mode.
func numberingOn(t table.Name, statement string) (rewrite.Numbering, bool) {
	n, ok := rewrite.NumberingOf(statement, sqltext.Mode{ANSIQuotes: true})
	return n, ok && (strings.EqualFold(n.Table, t.Name) || !charset.IsASCII(t.Name))
}

func (w *watch) prepare(ctx context.Context, t table.Name, n rewrite.Numbering) error {
	hold := w.holds[t]
	layout, err := w.m.o.Server.Layout(ctx, t)
	if err != nil {
		return err
	}
	order, counter := needs(n, layout)
	if order {
		if order, err = hold.HasRows(ctx, 2); err != nil {
			return err
		}
	}
	if order && layout.DocumentID {
		return errDocumentID
	}
	if order || counter {
		began := time.Now()
		if err := w.m.logInputs(ctx, target{t, w}, hold, layout, order, counter); err != nil {
			return err
		}
		w.m.o.Logger.Info("row order and counter logged", telemetry.KeyName, t.String(), telemetry.KeyDuration, time.Since(began))
	}
	if !order { // otherwise the tail has done that
		w.setPrepared(t, true)
	}
	return nil
}

// renew replaces a hold by one that queues behind the requests that wait for it.
func (w *watch) renew(ctx context.Context, t table.Name) error {
	next, err := w.m.o.Server.Hold(ctx, t)
	if err != nil && !wire.IsServerError(err) {
		return err
	}
	w.holds[t].Close()
	if w.holds[t] = next; err != nil {
		delete(w.holds, t)
		w.wanted = append(w.wanted, t)
	}
	return nil
}

// abort ends the command's statement, which cannot commit while the table is held.
func (w *watch) abort(ctx context.Context, t table.Name, cause error) error {
	if ctx.Err() != nil {
		return cause
	}
	w.m.o.Logger.Warn("ALTER TABLE interrupted: the order of its rows cannot be logged", telemetry.KeyName, t.String(), telemetry.KeyError, cause)
	return w.m.o.Server.Interrupt(ctx, w.connection)
}

func (w *watch) close() {
	for _, h := range w.holds {
		h.Close()
	}
	w.m.mu.Lock()
	defer w.m.mu.Unlock()
	if w.m.watches[w.connection] == w {
		delete(w.m.watches, w.connection)
	}
}

// Refuses implements alter.Announcer.Refuses.
func (m *Master) Refuses(ctx context.Context, l sqladmin.TableLock, text string) error {
	t := table.Name{Schema: l.Schema, Name: l.Table}
	n, ok := numberingOn(t, text)
	if !ok {
		return nil
	}
	layout, err := m.o.Server.Layout(ctx, t)
	if order, counter := needs(n, layout); err == nil && (order || counter || n.Adds && !n.Copies) {
		err = fmt.Errorf("it numbers the rows of %v, for which followers need the master's order and counter", t)
	}
	return err
}

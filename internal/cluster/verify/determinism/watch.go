package determinism

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/applier"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/sql/charset"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

const (
	// maxHeld limits how many tables are locked for one command at a time, because each lock needs
	// its own connection. Further tables stay unlocked. A statement that assigns AUTO_INCREMENT
	// values in one of those is refused when it commits.
	maxHeld = 32
	// holdTimeout limits how long the commit of a DDL statement is delayed so that the node can
	// lock the table that it creates; see watch.beforeCommit.
	holdTimeout = time.Second
	// idleTimeout is how long a client's connection may be idle before the node stops monitoring
	// its command and releases the table locks. This ends the monitoring even if the command's
	// response was lost.
	idleTimeout = 5 * time.Second
)

// errDocumentID is the error for a table that has an FTS_DOC_ID column and no key. The row order of
// that table cannot be logged, because followers could not insert its rows again.
var errDocumentID = errors.New("the table has a column FTS_DOC_ID and no key; add a primary key first")

// watch monitors one client command that could assign AUTO_INCREMENT values to existing rows with
// ALTER TABLE. The watch holds metadata locks on the affected tables, so that the ALTER TABLE
// cannot commit before the table's row order and counter are in the replicated log. The watch lets
// all other DDL proceed.
type watch struct {
	m          *Master
	modes      []sqltext.Mode // see script.modes
	connection uint32
	wanted     []table.Name // tables that are not locked yet; only watch.run accesses the fields wanted and holds
	holds      map[table.Name]*sqladmin.TableHold
	anyTable   bool // the command may alter tables that it does not name
	single     bool // the command is one ALTER TABLE
	created    chan newTable

	mu       sync.Mutex
	prepared map[string]bool // tables whose row order and counter have been logged for the running ALTER
}

// newTable is a request that asks a watch to lock a table. It is sent when the monitored command is
// about to commit DDL on that table.
type newTable struct {
	name table.Name
	held chan struct{}
}

func foldedName(t table.Name) string { return strings.ToLower(t.Quoted()) }

// setPrepared records whether the table's row order and AUTO_INCREMENT counter have been logged for
// the running ALTER TABLE. It returns the previous value.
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

// beforeCommit is called by the binary log reader (tail.Tail) when the monitored command is about
// to commit DDL on table t. It reports whether the table's row order and AUTO_INCREMENT counter
// have been logged for followers. It is safe to call on a nil watch.
//
// The DDL may create t, and the command's next statement may alter t. beforeCommit therefore first
// waits, for at most holdTimeout, until the watch has requested a lock on t.
func (w *watch) beforeCommit(ctx context.Context, t table.Name) (prepared bool) {
	if w == nil {
		return false
	}
	if w.single {
		return w.setPrepared(t, false)
	}
	w.m.inspections.Add(1)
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

// hold requests locks on the tables in w.wanted. Tables that do not exist yet stay in that list.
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
		for t := range w.holds {
			if err := w.step(ctx, t); err != nil && ctx.Err() == nil {
				w.m.o.Logger.Debug("table not checked", telemetry.KeyName, t.String(), telemetry.KeyError, err)
			}
		}
		if statement != "" { // after the steps, because logging a large table's rows takes longer than idleTimeout
			active = time.Now()
		}
	}
}

// follow is called when the monitored command commits DDL on table t. It locks the tables that the
// DDL may have created or renamed, because later statements of the same command can alter them.
func (w *watch) follow(ctx context.Context, t table.Name) {
	if h := w.holds[t]; (h != nil && h.Failed()) || (h == nil && w.anyTable) {
		w.wanted = append(w.wanted, t)
	} else if h != nil && !w.anyTable && len(w.wanted) > 0 && len(w.holds) == maxHeld {
		h.Close() // release the lock to stay within maxHeld; a long script alters its tables in order, so it has finished with this table
		delete(w.holds, t)
		w.wanted = append(w.wanted, t)
	}
	if err := w.hold(ctx); err != nil && ctx.Err() == nil {
		w.m.o.Logger.Warn("table not locked", telemetry.KeyName, t.String(), telemetry.KeyError, err)
	}
}

// step checks which statement is waiting for the watch's lock on table t, and lets that statement
// proceed. If it is an ALTER TABLE that assigns AUTO_INCREMENT values, step first logs the table's
// row order and AUTO_INCREMENT counter for the followers.
func (w *watch) step(ctx context.Context, t table.Name) error {
	server, hold := w.m.o.Server, w.holds[t]
	if !hold.Granted() { // wait for the lock; only a granted lock prevents DDL on the table from committing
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
		if n, ok := numberingOn(t, statement, w.modes); ok && c.Written {
			return nil
		} else if ok {
			if err := w.prepare(ctx, t, n); err != nil {
				return w.abort(ctx, t, err)
			}
			return w.renew(ctx, t)
		}
	}
	if c.Waits || (c.Awaited && !c.Alters) {
		return w.renew(ctx, t)
	}
	return nil
}

// numberingOn reports whether a statement is an ALTER TABLE that assigns AUTO_INCREMENT values to
// the existing rows of table t. The statement comes from the process list. It is read in each
// of the given modes, and then as a text from a procedure or dynamic SQL, whose mode is unknown.
func numberingOn(t table.Name, statement string, modes []sqltext.Mode) (rewrite.Numbering, bool) {
	for _, mode := range append(slices.Clip(modes), storedMode(statement), sqltext.Mode{NoBackslashEscapes: true}) {
		mode.Encoding = sqltext.UTF8 // the process list converts the text
		if n, ok := rewrite.NumberingOf(statement, mode); ok && (strings.EqualFold(n.Table, t.Name) || !charset.IsASCII(t.Name)) {
			return n, true
		}
	}
	return rewrite.Numbering{}, false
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
		if err := w.m.logInputs(ctx, target{table: t, watch: w}, hold, layout, order, counter); err != nil {
			return err
		}
		w.m.o.Logger.Info("row order and counter logged", telemetry.KeyName, t.String(), telemetry.KeyDuration, time.Since(began))
	}
	if !order { // if the row order was logged, the tail has already called setPrepared for the table
		w.setPrepared(t, true)
	}
	return nil
}

// renew lets the statements that are waiting for the watch's lock on a table proceed. It replaces
// that lock with a new lock request, which queues behind those statements.
func (w *watch) renew(ctx context.Context, t table.Name) error {
	next, err := w.m.o.Server.Hold(ctx, t)
	if err != nil && !wire.IsServerError(err) {
		return err
	}
	w.holds[t].Close()
	w.holds[t] = next
	if err != nil {
		delete(w.holds, t)
		w.wanted = append(w.wanted, t)
	}
	return nil
}

// abort interrupts the command's current statement. The statement cannot have committed, because
// the table is still locked.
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

// Refuses returns an error if an ALTER TABLE assigns AUTO_INCREMENT values that depend on the
// master's row order or AUTO_INCREMENT counter. Followers must not run such a statement
// concurrently with the master. The method implements alter.Announcer.Refuses.
func (m *Master) Refuses(ctx context.Context, l applier.TableLock, text string) error {
	t := table.Name{Schema: l.Schema, Name: l.Table}
	n, ok := numberingOn(t, text, nil)
	if !ok {
		return nil
	}
	layout, err := m.o.Server.Layout(ctx, t)
	if order, counter := needs(n, layout); err == nil && (order || counter || (n.Adds && !n.Copies)) {
		err = fmt.Errorf("it numbers the rows of %v, for which followers need the master's order and counter", t)
	}
	return err
}

package determinism

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/applier"
	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/proxy/admission"
	"github.com/phxsql/phxsql/internal/replication/relay/tail"
	"github.com/phxsql/phxsql/internal/sql/ddl"
)

const (
	timeZone    = "time_zone"
	initConnect = "init_connect"
	foldsNames  = "lower_case_table_names"
	// maxCached limits the entries in each cache of tables or sessions. A full cache is emptied.
	maxCached = 50_000
	// maxBackground limits Amender.background. A query that does not fit is not run.
	maxBackground = 1024
)

// Amender adds to the master's transactions the values that followers need but MySQL does not write
// to the binary log, such as session variables. It implements tail.Amender for one epoch. Only the
// goroutine that reads the master's binary log (tail.Tail) may call it.
type Amender struct {
	m *Master

	survey      atomic.Pointer[survey] // nil until it has been read
	surveying   bool
	definitions definitions
	catalog     *catalog
	background  chan func() // queries whose results no commit waits for

	emptyTables map[string]bool   // tables that were created in this epoch and have never had a row, by tableKey in lowercase
	conflicts   map[uint32]uint64 // by connection ID: the server's count of lock conflicts when the session last ran a foreign key cascade
	key, folded []byte
	scanner     *rowevent.Scanner // reads the current transaction for a systemCheck; nil unless the transaction is large
}

// inspect runs queries while the tail, and therefore every later commit, waits. It counts them for
// Master.Inspections.
func inspect[T any](ctx context.Context, m *Master, f func(context.Context) (T, error)) (T, error) {
	m.inspections.Add(1)
	return sqladmin.Inspect(ctx, m.o.Server, f)
}

// inBackground queues a function, and reports false if the queue is full.
func (a *Amender) inBackground(f func()) bool {
	select {
	case a.background <- f:
		return true
	default:
		return false
	}
}

// runBackground runs the queued functions until ctx has ended and the queue is empty.
func (a *Amender) runBackground(ctx context.Context) {
	for ctx.Err() == nil || len(a.background) > 0 {
		select {
		case f := <-a.background:
			f()
		case <-ctx.Done():
		}
	}
}

func tableKey(b []byte, schema, name []byte) []byte {
	return append(append(append(b[:0], schema...), 0), name...)
}

// amend adds to a transaction what followers need to reproduce it but MySQL does not log, such as
// session variables. The parameter logged holds the binary log events as written, and events holds
// the same events after decompression.
func (a *Amender) amend(ctx context.Context, logged, events []byte, whole bool) (tail.Amendment, error) {
	first, ok := queryevent.First(events)
	if !ok {
		clear(a.emptyTables)
		return tail.Amendment{}, nil
	}
	rest := events[len(first):]
	next, _, _ := binlog.Cut(rest) // nil if there is no complete event
	if m, ok := rowevent.ReadMapHead(next); ok && isScratch(string(m.Schema), string(m.Name)) {
		return a.m.redirectRows(m, events)
	}
	created, creates := createdTable(next)
	changesRows := queryevent.IsBegin(first) && !creates
	var amended []byte
	var err error
	switch {
	case changesRows:
		a.startSurvey(ctx)
		amended = a.rows(ctx, first, rest, whole)
	case queryevent.IsBegin(first):
		amended = a.withSession(ctx, first, created)
		q, _ := queryevent.Parse(next)
		a.noteStatement(q, q.DDL())
		clear(a.emptyTables)
		err = a.refuseLogged(first, checkMembers(created, rest))
	default:
		amended, err = a.statement(ctx, first, len(rest) > 0)
	}
	var amendment tail.Amendment
	if amended != nil {
		amendment.Events = slices.Concat(amended, rest)
		amendment.Growth = len(amendment.Events) - len(logged)
	}
	if !changesRows {
		return amendment, err
	}
	return a.examine(ctx, amendment, logged, first, rest, whole)
}

// createdTable returns the new table if an event is the CREATE TABLE statement that MySQL logs as the
// second event of CREATE TABLE ... SELECT. The new table is locked until that transaction commits.
func createdTable(event []byte) (table.Name, bool) {
	q, ok := queryevent.Parse(event)
	if !ok {
		return table.Name{}, false
	}
	d := q.DDL()
	name, _ := subjectOf(d)
	return name, d.Is(ddl.Create, ddl.Table)
}

// withSession adds the variables of the originating session to a Query event, and returns the new
// event. The event must be the first event of a DDL statement, and the statement must not assign
// AUTO_INCREMENT values. The given tables get a consistency check if the variables cannot be read;
// see Amender.session.
func (a *Amender) withSession(ctx context.Context, event []byte, tables ...table.Name) []byte {
	values := a.variablesOfDDL(ctx, event, tables)
	delete(values, applier.ReadThreads)
	return a.withValues(event, values, tables)
}

// variablesOfDDL returns a new map with the DDLVariables of the session that has logged an event.
func (a *Amender) variablesOfDDL(ctx context.Context, event binlog.Event, tables []table.Name) variables {
	connection := queryevent.Connection(event)
	values := a.readingOfCommand(connection)
	if values == nil || !a.isOwn(event) {
		values = a.session(ctx, connection, DDLVariables, tables)
	}
	values = maps.Clone(values)
	maps.DeleteFunc(values, func(name, _ string) bool { return !slices.Contains(DDLVariables, name) })
	return values
}

// isOwn reports whether an event comes from a session of this server. Otherwise its connection ID
// belongs to the source of an import.
func (a *Amender) isOwn(event binlog.Event) bool {
	return event.Header().ServerID == a.m.o.Server.ServerID()
}

func (a *Amender) withValues(event []byte, values variables, tables []table.Name) []byte {
	if !queryevent.HasTimeZone(event) && values[timeZone] != "" {
		event = queryevent.WithTimeZone(event, values[timeZone])
	}
	delete(values, timeZone)
	return queryevent.WithVariables(a.withServerStopwords(event, tables), values)
}

// rows adds the session's time zone to the BEGIN event of a row-based transaction, and returns the
// new event. Without a logged zone, a replica would reuse the zone of the previously applied
// transaction. The result is nil if the transaction needs no time zone, or if MySQL has already
// logged the zone.
func (a *Amender) rows(ctx context.Context, begin, rest []byte, whole bool) []byte {
	var tables []table.Name
	needed := !queryevent.HasTimeZone(begin) || a.m.hasChangedTimeZone(queryevent.Connection(begin))
	for event := range binlog.LeadingEvents(rest) {
		m, ok := rowevent.ReadMapHead(event)
		if !ok {
			continue
		}
		a.key = tableKey(a.key, m.Schema, m.Name)
		if len(a.emptyTables) > 0 {
			delete(a.emptyTables, string(bytes.ToLower(a.key)))
		}
		if needed && a.mayBeZoned(ctx, begin, m) {
			if name := (table.Name{Schema: string(m.Schema), Name: string(m.Name)}); !slices.Contains(tables, name) {
				tables = append(tables, name)
			}
		}
	}
	if !whole {
		clear(a.emptyTables)
	}
	added := a.zoneOfEvent(ctx, begin, rest)
	if added == "" && needed && (!whole || len(tables) > 0) {
		added = a.zoneOf(ctx, begin, tables)
	}
	a.resolveDoubts(ctx, begin, rest, added)
	if added == "" {
		return nil
	}
	return queryevent.WithTimeZone(begin, added)
}

// mayBeZoned reports whether a table of a transaction may depend on the time zone. An unneeded zone
// does no harm, so the tail waits for an unknown definition only if that can save a query for the zone.
func (a *Amender) mayBeZoned(ctx context.Context, begin []byte, m rowevent.MapHead) bool {
	if t, known := a.traitsOf(ctx, m.Schema, m.Name); known {
		return t.zoned
	}
	return a.knownZone(begin) != "" || a.awaitTraits(ctx, m.Schema, m.Name).zoned
}

// zoneOf returns the time zone of the session that has logged a BEGIN event.
func (a *Amender) zoneOf(ctx context.Context, begin binlog.Event, tables []table.Name) string {
	if zone := a.knownZone(begin); zone != "" {
		return zone
	}
	return cmp.Or(a.session(ctx, queryevent.Connection(begin), rowVariables, tables)[timeZone], "SYSTEM")
}

// statement adds the session's variables to the binary log event of a statement, so that followers
// execute the statement with the same values. It returns nil if the variables cannot affect the
// statement. The parameter fills is true if row events follow, as in CREATE TABLE ... SELECT.
func (a *Amender) statement(ctx context.Context, event []byte, fills bool) ([]byte, error) {
	q, _ := queryevent.Parse(event)
	d := q.DDL()
	a.noteStatement(q, d)
	if err := a.refuseLogged(event, admission.CheckLogged(d, q.Text, q.Mode)); err != nil {
		return nil, err
	}
	if d.Kind == ddl.View && d.Verb != ddl.Drop { // a view's stored query embeds session settings
		return a.withSession(ctx, event), nil
	}
	if d.Unknown {
		clear(a.emptyTables)
	}
	subject, ok := subjectOf(d)
	if !ok {
		return nil, nil
	}
	if isScratch(subject.Schema, subject.Name) {
		return a.m.redirectCounter(event, q.Text, subject.Name)
	}
	connection := queryevent.Connection(event)
	if interrupt := a.m.announce(q, gtid.GTID{}); interrupt != nil {
		if err := a.checkDefinition(ctx, event, q.Text); err != nil {
			a.m.o.Refuse(connection, refusal("the statement is rolled back: "+err.Error()))
			return nil, err
		}
		interrupt(ctx)
	}
	w, key := a.m.watchOf(connection), qualifiedKey(subject.Schema, subject.Name)
	prepared, empty := w.beforeCommit(ctx, subject), a.emptyTables[key]
	switch {
	case len(d.Renames) > 0, d.Has(ddl.ExchangePartition, ddl.TransferTablespace), len(a.emptyTables) == maxCached:
		clear(a.emptyTables)
	case d.Is(ddl.Create, ddl.Table) && !d.Unknown && !d.Temporary && !d.Conditional && !fills:
		a.emptyTables[key] = true
	}
	if d.Verb == ddl.Rename || d.Is(ddl.Drop, ddl.Table) {
		return nil, nil
	}
	values := a.variablesOfDDL(ctx, event, []table.Name{subject})
	n, numbers := rewrite.NumberingOf(q.Text, q.Mode)
	if numbers && !empty {
		n.Column = q.ToUTF8(n.Column)
		if err := a.checkNumbering(ctx, subject, n, prepared, values[applier.ReadThreads] == "1"); err != nil {
			a.m.o.Refuse(connection, refusal("the statement is rolled back: "+err.Error()))
			return nil, err
		}
	}
	if !numbers || n.Copies || values[applier.ReadThreads] != "1" {
		delete(values, applier.ReadThreads)
	}
	return a.withValues(event, values, []table.Name{subject}), nil
}

// checkDefinition checks a DDL statement at commit, in case the statement bypassed the checks in
// the proxy. It refuses a statement that defines an expression with a non-global value of a pinned
// variable (see pinned). An example is a stored generated column a / 3, added by a session that has
// changed div_precision_increment. Followers would evaluate the expression with the global value
// when the table's rows change later.
func (a *Amender) checkDefinition(ctx context.Context, event binlog.Event, text string) error {
	server := a.m.o.Server
	if !a.isOwn(event) {
		return nil
	}
	known, global := a.readingOfCommand(queryevent.Connection(event)), a.m.globalsAt(time.Time{})
	for i, affects := range affectedBy(text) {
		p := pinned[i]
		if !affects || (known[p.Name] != "" && !differsFromGlobal(p.Name, known, global)) {
			continue
		}
		differs, err := inspect(ctx, a.m, func(ctx context.Context) (bool, error) {
			global, err := server.GlobalVariables(ctx, p.Name)
			session, failed := server.SessionVariables(ctx, queryevent.Connection(event), p.Name)
			return differsFromGlobal(p.Name, session, global), errors.Join(err, failed)
		})
		switch {
		case err != nil && a.m.tracks(queryevent.Connection(event)):
			// The session's value could not be read. Refuse the statement only if the proxy has
			// seen this session change a pinned variable. Any other session has the global value.
			return fmt.Errorf("the definition depends on %s, whose value in the session is unknown: %w", p.Name, err)
		case err == nil && differs:
			return fmt.Errorf("%s must have its global value for a definition that depends on it", p.Name)
		}
	}
	return nil
}

// checkNumbering refuses an ALTER TABLE for which followers could assign different AUTO_INCREMENT
// values than the master. The parameter prepared is true if the replicated log already has the
// table's row order and AUTO_INCREMENT counter. The parameter oneThread is true if the session's
// innodb_parallel_read_threads is 1.
func (a *Amender) checkNumbering(ctx context.Context, name table.Name, n rewrite.Numbering, prepared, oneThread bool) error {
	parallel := n.Adds && !n.Copies && !oneThread // a parallel in-place rebuild numbers the rows in the order in which its threads find them
	if prepared && !parallel {
		return nil
	}
	server := a.m.o.Server
	layout, err := inspect(ctx, a.m, func(ctx context.Context) (sqladmin.Layout, error) { return server.Layout(ctx, name) })
	if order, counter := needs(n, layout); err == nil && layout.Exists && (prepared || (!order && !counter)) && (!parallel || (layout.Keyed && !n.Primary)) {
		return nil
	}
	return errors.Join(fmt.Errorf("ALTER TABLE %v numbers rows, and the node did not see it in time to log their order and counter (hint: %s)",
		name, numberingHint), err)
}

const numberingHint = "send it as a separate statement, without LOCK TABLES"

// needs reports what must be logged before an ALTER TABLE assigns AUTO_INCREMENT values: the order
// of the rows, the table's AUTO_INCREMENT counter, or both. The assigned values can depend on the
// order and the counter, which can differ between members.
func needs(n rewrite.Numbering, l sqladmin.Layout) (order, counter bool) {
	numbers := l.Exists && (n.Adds || !strings.EqualFold(n.Column, l.AutoIncrement))
	return numbers && !l.Keyed, numbers && l.AutoIncrement != ""
}

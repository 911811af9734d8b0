package state

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// A session of the splitting port keeps its state on the master. A query is offloaded to a follower
// only if it changes nothing but ROW_COUNT(), FOUND_ROWS() and the diagnostics area. On the
// follower, the query runs in autocommit mode, even if it is part of a read-only transaction. The
// master can therefore always run the query instead.

// reportQuerySettings makes the server report the variables that affect the result of a query on a
// follower, in addition to those in reportSettings. It assigns each variable to itself. The proxy
// needs the session's values, because the global defaults can change between the logins at the
// master and at a follower.
var reportQuerySettings = func() (assignments string) {
	for name := range strings.FieldsSeq(`time_zone lc_time_names default_week_format div_precision_increment group_concat_max_len
		max_sort_length sql_select_limit sql_auto_is_null max_execution_time cte_max_recursion_depth windowing_use_high_precision
		transaction_isolation transaction_read_only wait_timeout`) {
		assignments += ", " + name + " = @@" + name
	}
	return assignments
}()

// Catalog reports the possible effects of stored programs. Its methods do not wait; see
// programs.Catalog.
type Catalog interface {
	Effects(names []statement.Name) (effects statement.Effects, complete bool)
	KnownEffectsSince(used *statement.NameSet, since time.Time) (effects statement.Effects, complete bool)
}

// splitting is the state that only sessions of the splitting port need.
type splitting struct {
	generation uint64 // increases with each DDL or account statement; see Command.Offload
	snapshot   snapshot
	// called caches the effects of the stored programs that the session may have run. The cache is
	// valid until DDL is executed or the session uses a new identifier. To detect these changes,
	// two values are saved when the cache is filled: the generation field in calledGeneration, and
	// the size of Session.used in calledNames.
	called           statement.Effects
	calledGeneration uint64
	calledNames      int
	// profile caches the settings and roles that must be copied to the session's connection to a
	// follower; see profileOf. It is recomputed when the session's settings or roles change.
	profile *profile
}

// snapshot describes the consistent read view of the current transaction on the master.
type snapshot struct {
	// floor is a log position. The snapshot contains every transaction up to that position. It is 0
	// unless Offload.Join has established the snapshot.
	floor uint64
	// uncertain is set if a client's statement on the master may have established the snapshot. The
	// proxy does not know the log position of such a snapshot, unlike one from Offload.Join.
	uncertain bool
}

// apply records a statement that the master has executed.
func (n *snapshot) apply(st *statement.Statement, result outcome, inTransaction bool) {
	switch {
	case result != succeeded:
		*n = snapshot{uncertain: true}
	case !inTransaction, st.Begins, st.Kind == statement.Commit, st.Kind == statement.Rollback:
		*n = snapshot{}
	case st.Kind == statement.Other, st.Kind == statement.Call, st.Kind == statement.Compound, st.Kind == statement.XA: // it may have begun another transaction
		*n = snapshot{uncertain: true}
	case st.Effects&statement.ReadsData != 0:
		n.uncertain = true
	}
}

// portability caches what Command.Offload needs to decide whether a prepared statement can run on a
// follower.
type portability struct {
	read     *statement.Read
	analyzed bool
	// generation is the cluster's count of DDL and account statements (see Command.Offload) at the
	// time when the master last prepared or executed this prepared statement. If the count has
	// increased since then, the statement's result columns may have changed. The next execution
	// must then run on the master, because only the master knows whether the client must be sent
	// new column definitions.
	generation uint64
	agrees     *settings // session settings under which the statement would be prepared in the same way
}

// Offload is a client's query that may run on a follower.
type Offload struct {
	*statement.Read
	// InSnapshot is set if the query must see the snapshot of a REPEATABLE READ transaction. A
	// follower's result is then valid only if the query's tables have not changed after the
	// snapshot's log position; see Floor.
	InSnapshot bool

	command *Command
	profile *profile
	types   []byte // the parameter types of a prepared statement
}

// Offload returns an Offload if the command may run on a follower, and nil otherwise. It must be
// called for every command of a session of the splitting port.
//
// The parameter generation is a counter of the DDL and account statements in the replicated log. It
// must increase only after the catalog of stored programs has observed the statement.
func (c *Command) Offload(catalog Catalog, generation uint64) *Offload {
	s := c.session
	s.split.generation = generation
	if kind := c.Analysis.Kind(); (kind != statement.Select && kind != statement.Update) || c.settings == nil || len(c.notices) > 0 {
		return nil
	}
	o := &Offload{command: c}
	if !o.joinsTransaction() || !s.mayOffload(catalog) || !o.analyze() {
		return nil
	}
	effects, complete := catalog.Effects(o.Names)
	if !complete || effects&statement.NeedsMaster != 0 || ((o.InSnapshot || (o.InTransaction() && !s.tx.active())) && effects&statement.HidesTables != 0) {
		return nil
	}
	if p := s.split.profile; p == nil || p.settings != s.settings || p.role != s.role.argument {
		s.split.profile = profileOf(s)
	}
	if o.profile = s.split.profile; !o.profile.portable {
		return nil
	}
	return o
}

// joinsTransaction reports whether the session's transaction state allows a query on a follower. It
// sets o.InSnapshot if the query must see the snapshot of a REPEATABLE READ transaction.
func (o *Offload) joinsTransaction() bool {
	s := o.command.session
	t := &s.tx
	isolation, _ := s.Variable("transaction_isolation")
	readOnly, _ := s.Variable("transaction_read_only")
	switch {
	case t.aborted, t.mayHaveBegun, t.mayHaveEnded, t.mayBeRolledBack, t.redefined, t.untracked, t.changed, t.savepoints.unknown:
		return false
	case !t.active() && (t.characteristics != "" || t.open()): // the query would consume the characteristics of the next transaction
		return false
	case !t.active() && t.autocommit():
		return isolation != "READ-UNCOMMITTED"
	case t.active() && t.status&wire.StatusReadOnlyTransaction == 0, !t.active() && readOnly != "ON":
		return false
	case t.active() && s.trackers.pending && s.split.snapshot.floor == 0, strings.Contains(t.characteristics, "XA "):
		return false
	}
	if _, level, ok := strings.Cut(t.characteristics, "ISOLATION LEVEL "); ok {
		level, _, _ = strings.Cut(level, ";")
		isolation = strings.ReplaceAll(level, " ", "-")
	}
	if isolation != "REPEATABLE-READ" {
		return isolation == "READ-COMMITTED"
	}
	o.InSnapshot = true
	return !t.active() || s.split.snapshot.floor != 0 || (!s.split.snapshot.uncertain && !strings.Contains(t.characteristics, "SNAPSHOT"))
}

// mayOffload reports whether the session's state allows its queries to run on a follower. It does
// not, for example, if the session holds a lock or has a temporary table. State that queries on
// followers never read, such as user variables, is no obstacle (see statement.Read).
func (s *Session) mayOffload(catalog Catalog) bool {
	t, p := &s.trackers, &s.split
	if s.Holds() != nil || t.check() != nil || t.overridden || t.deferred != nil || s.role.unknown ||
		t.client.transaction || slices.Contains(t.client.variables, "*") || slices.Contains(t.client.variables, "statement_id") {
		return false
	}
	if p.calledGeneration != p.generation || p.calledNames != s.used.Size() {
		effects, complete := catalog.KnownEffectsSince(&s.used, s.since)
		if !complete {
			return false
		}
		p.called = effects
		p.calledGeneration = p.generation
		p.calledNames = s.used.Size()
	}
	return s.checkUnobserved((s.unknown|p.called)&^(statement.SetsUserVariables|statement.PreparesStatements), "") == nil
}

// analyze reports whether the command is a query that any server with the same data can run (see
// statement.Read), and sets o.Read.
func (o *Offload) analyze() bool {
	const cursorFlags = 0x07
	c, s := o.command, o.command.session
	p := c.prepared
	if c.Code() == wire.ComQuery {
		o.Read = statement.ReadOf(c.Text, c.Mode)
		return o.Read != nil
	}
	if p == nil || p.missing || p.overflow || p.longData != nil || p.generation != s.split.generation ||
		len(c.payload) < 10 || len(c.payload) >= wire.MaxPayload/2 || c.payload[5]&cursorFlags != 0 {
		return false
	}
	if !p.analyzed {
		p.read, p.analyzed = statement.ReadOf(p.text, c.Mode), true
	}
	if p.read == nil {
		return false
	}
	if p.agrees != s.settings && (p.settings.schema != s.settings.schema || p.settings.forPreparing() != s.settings.forPreparing()) {
		return false
	}
	o.Read, p.agrees = p.read, s.settings
	if p.parameters == 0 {
		return true
	}
	b, ok := protocol.ParseBinding(c.payload, p.parameters, s.caps)
	if o.types = b.Types; o.types == nil {
		o.types = p.types
	}
	return ok && o.types != nil
}

// InTransaction reports whether the query begins or continues a transaction. Join must then be called
// before the client gets a follower's result.
func (o *Offload) InTransaction() bool {
	t := &o.command.session.tx
	return t.active() || !t.autocommit()
}

// Floor returns a log position such that the session's snapshot contains every commit up to that
// position. It returns 0 unless Join has established the snapshot.
func (o *Offload) Floor() uint64 {
	if s := o.command.session; s.tx.active() {
		return s.split.snapshot.floor
	}
	return 0
}

// Join reproduces, on the master, the side effects of a query that ran on a follower: it starts the
// transaction, establishes the snapshot, and acquires the metadata locks on the query's tables.
// Call it only after the query has succeeded, because a failed query might have had none of these
// effects. The argument "floor" is a log position that the master must already have committed.
//
// Join returns false if the query must run on the master after all. A *wire.Error means that the
// master has refused to open the tables.
func (o *Offload) Join(conn Conn, floor uint64) (bool, error) {
	// Reading an InnoDB table makes the transaction take its snapshot. This query reads such a
	// table through a view that every account may use. The client's query is appended as a
	// subquery. The server opens the subquery's tables, which acquires their metadata locks, and
	// the optimizer then removes the subquery.
	const consistentRead = "SELECT 1 FROM information_schema.character_sets WHERE TRUE OR EXISTS "
	c, s := o.command, o.command.session
	server, text := server{conn, s.caps}, c.Text
	if c.prepared != nil {
		text = c.prepared.text
	}
	if text = statement.AsSubquery(text, c.Mode); len(text) >= wire.MaxPayload/2 {
		return false, nil
	}
	if err := s.flush(server); err != nil {
		return false, restoreFailed(err)
	}
	floor = cmp.Or(o.Floor(), floor)
	r, err := server.query(consistentRead + text + " LIMIT 1")
	s.last.ranOnFollower, s.last.lost = false, s.last.lost|statement.ReadsFoundRows
	if refusal, ok := errors.AsType[*wire.Error](err); ok {
		s.trackers.pending, s.split.snapshot = true, snapshot{uncertain: true}
		s.tx.failed(c, refusal.Code)
	}
	if err != nil {
		return false, err
	}
	s.absorb(&r.Result, nil)
	s.split.snapshot = snapshot{floor: floor}
	return s.tx.status&wire.StatusReadOnlyTransaction != 0, nil
}

// MaxRows is the largest number of rows that a query on a follower may return. For a larger result,
// the proxy could not reproduce FOUND_ROWS() in the session on the master; see Session.CatchUp.
const MaxRows = maxFoundRows

// FoundRows returns the value of FOUND_ROWS() after the follower's response r.
func (o *Offload) FoundRows(follower Conn, r *protocol.Response) (uint64, error) {
	if !o.SkipsRows {
		return uint64(len(r.Rows)), nil
	}
	values, err := server{follower, o.command.session.caps}.values("FOUND_ROWS()")
	if err != nil {
		return 0, err
	}
	return strconv.ParseUint(values[0], 10, 64)
}

// Finish records that a follower has executed the query without warnings, and returns the packets for
// the client.
func (o *Offload) Finish(r *protocol.Response, foundRows uint64) []byte {
	s, l := o.command.session, &o.command.session.last
	if p := o.command.prepared; p != nil && p.parameters > 0 {
		p.types, p.unbound = slices.Clone(o.types), true
	}
	l.setRowCount(-1)
	l.setDiagnostics(0, nil)
	l.overwritten(statement.ReadsFoundRows)
	l.foundRows = foundRows
	l.pendingFoundRows = false
	l.ranOnFollower = true
	l.unknown = l.unknown &^ statement.ReadsFoundRows
	last := len(r.Payloads) - 1
	ends := []int{last}
	if s.caps&wire.CapDeprecateEOF == 0 { // another EOF packet precedes the rows
		ends = append(ends, last-len(r.Rows)-1)
	}
	for _, i := range ends {
		r.Payloads[i] = protocol.WithStatus(r.Payloads[i], sessionStatus|wire.StatusStateChanged, s.Status())
	}
	return r.Packets()
}

// CatchUp updates the client's session on the master after a query has run on a follower. It sets
// FOUND_ROWS() and ROW_COUNT() to the values of that query, and clears the diagnostics area. It
// must be called before the master is sent any command that has a response.
func (s *Session) CatchUp(conn Conn) error {
	l, server := &s.last, server{conn, s.caps}
	if !l.ranOnFollower {
		return nil
	}
	var err error
	if s.caps&wire.CapDeprecateEOF != 0 { // otherwise results end with EOF packets, which leave state change reports pending
		err = s.flush(server)
	}
	if err == nil {
		err = l.restoreFoundRows(server)
	}
	if err == nil && l.lost&statement.ReadsFoundRows != 0 { // the server has refused the query
		err = l.reinstate(server)
	}
	l.ranOnFollower = err != nil
	return restoreFailed(err)
}

// KeepAlive prevents the session on the master from reaching wait_timeout while the session's
// queries run on followers. The parameter idle is the time since the master's last response. If
// that time is at least 1% of wait_timeout, KeepAlive pings the master and returns true. Call
// KeepAlive only while the session's current query is being run on a follower.
func (s *Session) KeepAlive(conn Conn, idle time.Duration) (bool, error) {
	value, _ := s.Variable("wait_timeout")
	if seconds, _ := strconv.Atoi(value); idle < time.Duration(seconds)*time.Second/100 {
		return false, nil
	}
	s.trackers.pending = true
	return true, restoreFailed(s.flush(server{conn, s.caps}))
}

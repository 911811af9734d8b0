package state

import (
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/placement"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// A session of the splitting port keeps its state on the master. A query is offloaded to a follower
// only if it changes nothing but ROW_COUNT(), FOUND_ROWS() and the diagnostics area. On the
// follower, the query runs in autocommit mode, even if it is part of a read-only transaction. The
// master can therefore always run the query instead.

// Catalog reports the possible effects of stored programs. Its methods do not wait; see
// programs.Catalog.
type Catalog interface {
	Effects(names []statement.Name) (effects statement.Effects, complete bool)
	KnownEffectsSince(used *statement.NameSet, since time.Time) (effects statement.Effects, complete bool)
}

// Definitions reports the DDL and account statements in the replicated log; see changes.Index. Its generation
// must increase only after the catalog of stored programs has observed the statement.
type Definitions interface {
	Generation() uint64
	Redefined(names []statement.Name, generation uint64) bool
}

// splitting is the state that only sessions of the splitting port need.
type splitting struct {
	generation uint64 // increases with each DDL or account statement; see Definitions
	snapshot   snapshot
	// called caches the effects of the stored programs that the session may have run. The cache is
	// valid until DDL is executed or the session uses a new identifier. To detect these changes,
	// two values are saved when the cache is filled: the generation field in calledGeneration, and
	// the size of the sets of identifiers in calledNames.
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
	read *statement.Read
	why  placement.Reason // the reason why read is nil; both are empty before the analysis
	// generation is the cluster's count of DDL and account statements (see Definitions) at the
	// time when the master last prepared or executed this prepared statement. If its tables were
	// redefined since then, the statement's result columns may have changed. The next execution
	// must then run on the master, because only the master knows whether the client must be sent
	// new column definitions.
	generation uint64
	executed   bool
	agrees     *settings // session settings under which the statement would be prepared in the same way
}

// Offload is a client's query that may run on a follower.
type Offload struct {
	*statement.Read
	// InSnapshot is set if the query must see the snapshot of a REPEATABLE READ transaction. A
	// follower's result is then valid only if the query's tables have not changed after the
	// snapshot's log position; see Floor.
	InSnapshot bool

	command     *Command
	catalog     Catalog
	definitions Definitions
	profile     *profile
	types       []byte // the parameter types of a prepared statement
	hidesTables bool   // the query may read a view
	// settled is set if Join has left the master's session as the query would have.
	settled bool
}

// IsRead reports whether the command is a single query. It may be a write that begins with WITH.
func (c *Command) IsRead() bool {
	if c.Analysis.Kind() != statement.Update {
		return c.Analysis.Kind() == statement.Select
	}
	lexer := sqltext.NewLexer(c.Text, c.Mode)
	return lexer.Next().Is("with")
}

// Offload returns an Offload if the command may run on a follower. Otherwise it returns nil, and a reason if the
// command is a read. It must be called for every command of a session of the splitting port.
func (c *Command) Offload(catalog Catalog, definitions Definitions) (*Offload, placement.Reason) {
	s := c.session
	s.split.generation = definitions.Generation()
	if !c.IsRead() {
		return nil, ""
	}
	if c.settings == nil {
		return nil, placement.Setting
	}
	if len(c.notices) > 0 {
		return nil, placement.Warning
	}
	o := &Offload{command: c, catalog: catalog, definitions: definitions}
	for _, check := range [...]func() placement.Reason{o.checkTransaction, o.analyze, o.checkPrograms, o.checkSession, o.checkSettings} {
		if why := check(); why != "" {
			return nil, why
		}
	}
	return o, ""
}

// Generation returns the generation in which the query was analyzed; see Definitions.
func (o *Offload) Generation() uint64 { return o.command.session.split.generation }

// Outdated reports whether DDL since the query's analysis has made it unfit for a follower. That includes the
// definition of a stored program that the session has already run.
func (o *Offload) Outdated() bool {
	since := o.Generation()
	if o.definitions.Generation() == since {
		return false
	}
	o.command.session.split.calledNames = -1
	return o.checkPrograms() != "" || o.redefined(since) || o.checkSession() != ""
}

// redefined reports whether the query's objects may have changed after a generation. The tables of a view are not
// known.
func (o *Offload) redefined(generation uint64) bool {
	if o.hidesTables {
		return o.definitions.Generation() != generation
	}
	return o.definitions.Redefined(o.Names, generation)
}

// checkTransaction checks that the session's transaction state allows a query on a follower. It
// sets o.InSnapshot if the query must see the snapshot of a REPEATABLE READ transaction.
func (o *Offload) checkTransaction() placement.Reason {
	s := o.command.session
	t := &s.tx
	isolation, _ := s.Variable("transaction_isolation")
	readOnly, _ := s.Variable("transaction_read_only")
	switch {
	case t.mayBeRolledBack && !t.active() && t.autocommit():
		return placement.Error
	case t.lossPending, t.mayHaveBegun, t.mayHaveEnded, t.mayBeRolledBack, t.redefined, t.untracked, t.changed, t.savepoints.unknown:
		return placement.Transaction
	case !t.active() && (t.characteristics != "" || t.open()): // the query would consume the characteristics of the next transaction
		return placement.Transaction
	case !t.active() && t.autocommit() && isolation == "READ-UNCOMMITTED":
		return placement.Setting
	case !t.active() && t.autocommit():
		return ""
	case t.active() && t.status&wire.StatusReadOnlyTransaction == 0, !t.active() && readOnly != "ON", strings.Contains(t.characteristics, "XA "):
		return placement.Transaction
	case t.moved != nil, t.active() && s.trackers.pending && s.split.snapshot.floor == 0:
		return placement.Snapshot
	}
	if _, level, ok := strings.Cut(t.characteristics, "ISOLATION LEVEL "); ok {
		level, _, _ = strings.Cut(level, ";")
		isolation = strings.ReplaceAll(level, " ", "-")
	}
	o.InSnapshot = isolation == "REPEATABLE-READ"
	switch {
	case isolation == "READ-COMMITTED":
	case !o.InSnapshot:
		return placement.Setting
	case t.active() && s.split.snapshot.floor == 0 && (s.split.snapshot.uncertain || strings.Contains(t.characteristics, "SNAPSHOT")):
		return placement.Snapshot
	}
	return ""
}

// analyze checks that the command is a query that any server with the same data can run (see
// statement.Read), and sets o.Read.
func (o *Offload) analyze() (why placement.Reason) {
	const cursorFlags = 0x07
	c, s := o.command, o.command.session
	p := c.prepared
	if c.Code() == wire.ComQuery {
		o.Read, why = c.read()
		return why
	}
	if p == nil || p.text == "" || p.missing || p.overflow || p.longData != nil ||
		len(c.payload) < 10 || len(c.payload) >= wire.MaxPayload/2 || c.payload[5]&cursorFlags != 0 {
		return placement.Protocol
	}
	if p.read == nil && p.why == "" {
		p.read, p.why = c.read()
	}
	if p.read == nil {
		return p.why
	}
	if p.agrees != s.settings && (p.settings.schema != s.settings.schema || p.settings.forPreparing() != s.settings.forPreparing()) {
		return placement.Protocol
	}
	o.Read, p.agrees = p.read, s.settings
	if p.parameters == 0 {
		return ""
	}
	b, ok := protocol.ParseBinding(c.payload, p.parameters, s.caps)
	if o.types = b.Types; o.types == nil {
		o.types = p.types
	}
	if !ok || o.types == nil {
		return placement.Protocol
	}
	return ""
}

// read analyzes the command's query. Its names include the default schema.
func (c *Command) read() (*statement.Read, placement.Reason) {
	r, why := statement.ReadOf(c.Text, c.Mode)
	if r != nil {
		r.Names = append(r.Names, statement.NameOf(c.Schema))
	} else if !slices.Contains(c.Analysis.Names, statement.NameOf("from")) { // its functions and variables are beside the point
		why = placement.NoTable
	}
	return r, why
}

// checkPrograms examines the views and functions that the query may use.
func (o *Offload) checkPrograms() placement.Reason {
	c := o.command
	effects, complete := o.catalog.Effects(o.Names)
	o.hidesTables = o.hidesTables || effects&statement.HidesTables != 0
	switch {
	case !complete:
		return placement.Loading
	case c.prepared != nil && o.redefined(c.prepared.generation):
		return placement.Definition
	case effects&statement.NeedsMaster != 0:
		return placement.Function
	case o.hidesTables && (o.InSnapshot || (o.InTransaction() && !c.session.tx.active())):
		return placement.Snapshot
	case o.TopLevel && o.InTransaction():
		return placement.Snapshot
	}
	return ""
}

// checkSession checks that the session's state allows its queries to run on a follower. It does
// not, for example, if the session holds a lock or has a temporary table. State that queries on
// followers never read, such as user variables, is no obstacle (see statement.Read).
func (o *Offload) checkSession() placement.Reason {
	s := o.command.session
	t := &s.trackers
	switch {
	case t.overridden, t.failure != "", t.client.transaction, t.client.tracksStatementID():
		return placement.Setting
	case t.deferred != nil: // only a response of the master can carry these reports
		return placement.Protocol
	case s.Holds() != nil:
		return placement.Held
	case !s.updateCalled(o.catalog):
		return placement.Loading
	case t.check() != nil, s.role.unknown, s.checkUnobserved((s.unknown|s.split.called)&rechecked, "") != nil:
		return placement.UnknownState
	}
	return ""
}

// updateCalled brings splitting.called up to date. It returns false if the catalog is incomplete.
func (s *Session) updateCalled(catalog Catalog) bool {
	p := &s.split
	if p.calledGeneration == p.generation && p.calledNames == s.usage.size() {
		return true
	}
	effects, err := s.usage.effects(known(catalog))
	if err == nil {
		p.called = effects
		p.calledGeneration = p.generation
		p.calledNames = s.usage.size()
	}
	return err == nil
}

// checkSettings checks that a follower can be given the session's settings, and sets o.profile.
func (o *Offload) checkSettings() placement.Reason {
	s := o.command.session
	if p := s.split.profile; p == nil || p.settings != s.settings || p.role != s.role.argument {
		s.split.profile = profileOf(s)
	}
	if o.profile = s.split.profile; !o.profile.portable {
		return placement.Setting
	}
	return ""
}

// InTransaction reports whether the query begins or continues a transaction.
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

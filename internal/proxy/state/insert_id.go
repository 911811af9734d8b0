package state

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/charset"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// idHistory holds what is needed to derive LAST_INSERT_ID() without the server: its last known value, and the later
// statements whose responses had an ID. Anything else that may change the value must call lastResult.forgetInsertID.
type idHistory struct {
	first        uint64 // the value before the inserts
	firstUnknown bool
	inserts      [3]keptInsert // the newest comes first
	count        int
}

// keptInsert is an INSERT or REPLACE with its response.
type keptInsert struct {
	keptStatement
	cut          bool // the text is only the beginning of a statement that is no upsert
	id, affected uint64
	// execution holds the types of the parameters, and then the payload of COM_STMT_EXECUTE.
	execution         []byte
	types, parameters int // the length of those types, and the number of parameters
}

func (k *keptInsert) size() int { return len(k.text) + len(k.execution) }

// add forgets the older statements if there are too many, or if they exceed maxKept.
func (h *idHistory) add(k *keptInsert) {
	room, older := maxKept-k.size(), 0
	for ; older < min(h.count, len(h.inserts)-1) && h.inserts[older].size() <= room; older++ {
		room -= h.inserts[older].size()
	}
	h.firstUnknown = h.firstUnknown || older < h.count
	copy(h.inserts[1:], h.inserts[:older])
	clear(h.inserts[older+1:])
	h.inserts[0], h.count = *k, older+1
}

// forgetInsertID records that LAST_INSERT_ID() may have changed in a way that only the server knows.
func (l *lastResult) forgetInsertID() {
	l.unknown |= statement.ReadsInsertID
	l.ids = idHistory{firstUnknown: true}
}

// forgetLostInsertID must precede Session.forgetPrograms if the session may have used a view on its current server. That
// view may have set LAST_INSERT_ID() to 0, which looks like the lost value.
func (l *lastResult) forgetLostInsertID() {
	if l.lost&statement.ReadsInsertID != 0 {
		l.ids = idHistory{firstUnknown: true}
	}
}

// headLength is the number of bytes that are kept of a long INSERT. They usually include its list of columns.
const headLength = 2 << 10

var wordDuplicate = statement.NameOf("duplicate")

// keepInsert describes the command's next statement that is not recorded yet, or returns false.
func (c *Command) keepInsert(k *keptInsert) (ok bool) {
	s := c.session
	mayBeTemporary := len(s.held.temporary) > 0 || s.unknown&statement.CreatesTemporaryTables != 0
	if k.keptStatement, ok = c.keep(); !ok || mayBeTemporary {
		return false
	}
	if len(k.text) > maxKept {
		k.text, k.cut = strings.Clone(k.text[:headLength]), true
		return k.count == 1 && c.Analysis.Effects&statement.SetsInsertID == 0 && !slices.Contains(c.Analysis.Names, wordDuplicate)
	}
	if p := c.prepared; c.Code() == wire.ComStmtExecute && p.longData == nil && !p.overflow && len(k.text)+len(p.types)+len(c.payload) <= maxKept {
		k.execution = slices.Concat(p.types, c.payload)
		k.types, k.parameters = len(p.types), p.parameters
	}
	return true
}

// recordWithID records the command's next statement, whose response has an ID.
func (c *Command) recordWithID(r *protocol.Result) {
	l, st := &c.session.last, &c.Analysis.Statements[c.recorded]
	k := keptInsert{id: r.InsertID, affected: r.AffectedRows}
	kept := st.Kind == statement.Insert && c.keepInsert(&k)
	c.recordNext(succeeded)
	l.unknown |= statement.ReadsInsertID
	switch {
	case kept:
		l.ids.add(&k)
	case st.Kind == statement.Update && st.Effects&statement.SetsInsertID != 0: // only LAST_INSERT_ID(expr) gives it an ID
		l.ids = idHistory{first: r.InsertID}
	default:
		l.forgetInsertID()
	}
}

// recoverInsertID gives the server a lost LAST_INSERT_ID(), if it has no newer value, and the history proves the lost one.
func (s *Session) recoverInsertID(server server, programs Programs) error {
	l := &s.last
	if l.unknown&statement.ReadsInsertID == 0 && l.ids.count == 0 && l.ids.firstUnknown {
		return nil
	}
	if err := l.capture(server); err != nil {
		return err
	}
	if l.lost&statement.ReadsInsertID == 0 {
		return l.reinstate(server)
	}
	id, certain, err := s.deriveInsertID(server, programs)
	if certain {
		err = server.exec(fmt.Sprint("SET last_insert_id = ", id))
	}
	if certain && err == nil {
		l.insertID, l.ids = id, idHistory{first: id}
		l.overwritten(statement.ReadsInsertID)
	}
	return cmp.Or(UnlessRefused(err), l.reinstate(server))
}

func (s *Session) deriveInsertID(server server, programs Programs) (id uint64, certain bool, err error) {
	h := &s.last.ids
	if effects, ok := s.awaitCatalog(programs); !ok || effects&statement.SetsInsertID != 0 {
		return 0, false, nil
	}
	for i := range h.count {
		switch effect, err := s.effectOf(&h.inserts[i], server, programs); effect {
		case statement.IDReported:
			return h.inserts[i].id, true, nil
		case statement.IDUnknown:
			return 0, false, err
		case statement.IDUnchanged:
		}
	}
	return h.first, !h.firstUnknown, nil
}

// effectOf examines a kept statement with the current definitions, unless they may have changed since.
func (s *Session) effectOf(k *keptInsert, server server, programs Programs) (statement.IDEffect, error) {
	t := k.tokens(s.caps)
	insert := statement.AsPlainInsert(t)
	if insert == nil {
		return statement.IDUnknown, nil
	}
	schema, table, _ := insert.Table.QualifiedName(0)
	if schema = cmp.Or(schema, k.schema); schema == "" || !charset.IsASCII(schema+table) {
		return statement.IDUnknown, nil
	}
	definition, err := s.readDefinition(server.query, statement.Table{Schema: schema, Name: table})
	if err != nil || definition.Is(1, "temporary") {
		return statement.IDUnknown, err
	}
	var a statement.Analysis
	a.Analyze(t.Join(), k.mode, false)
	objects := []statement.Name{statement.NameOf(schema), statement.NameOf(k.schema), statement.NameOf(table), statement.AnyTrigger}
	if a.Effects&statement.SetsInsertID != 0 {
		objects = append(objects, a.Names...)
	}
	if _, ok := s.awaitCatalog(programs); !ok || s.log.RedefinedAfter(objects, k.position) {
		return statement.IDUnknown, nil
	}
	column := statement.AutoIncrementOf(definition)
	for _, program := range programs.Inputs(slices.Concat(objects, a.Names)) {
		if a.Effects&statement.SetsInsertID != 0 || slices.Contains(program.NewColumns, column.Name) {
			return statement.IDUnknown, nil
		}
	}
	return statement.IDEffectOf(t, column, k.affected, s.caps&wire.CapFoundRows != 0), nil
}

// tokens returns the statement with literals for its parameters; see statement.WithParameterTypes.
func (k *keptInsert) tokens(caps uint32) sqltext.Tokens {
	if k.cut {
		return statement.InsertHead(sqltext.Tokenize(k.text, k.mode))
	}
	parsed := k.parse()
	if parsed == nil || !parsed.Verb.Is("insert", "replace") {
		return nil
	}
	var parameters []wire.Parameter
	if k.parameters > 0 {
		parameters, _ = protocol.ParseParameters(k.execution[k.types:], k.parameters, k.execution[:k.types], caps)
	}
	return statement.WithParameterTypes(parsed.Tokens(), parameters)
}

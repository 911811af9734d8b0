package state

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/charset"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// prepared is a prepared statement. It was created by COM_STMT_PREPARE or, if it has a name, by the
// SQL statement PREPARE.
type prepared struct {
	name     string
	text     string    // the statement's SQL text; "" if the text is unknown or was too large to keep
	settings *settings // the settings in effect when the statement was prepared; nil if unknown
	analysis *statement.Analysis
	notices  []string // the warnings about rewrites, which each execution repeats
	// likelyText is the probable text of a statement whose exact text is unknown. It is used only
	// to match the operator's statement rules (see package limit), and to recognize DDL that the log confirms. It is not reliable enough to
	// prepare the statement again after a migration.
	likelyText string
	// show holds the first words of a SHOW statement whose text was not recorded.
	show string
	// missing is set if the current server does not have the statement, because preparing it failed.
	missing bool
	// existenceUnknown is set if the proxy cannot tell whether the server has a prepared statement
	// with this name.
	existenceUnknown bool

	id         uint32 // the statement's ID on the current server
	parameters int
	preparedAt uint64    // Session.commands when the client prepared it
	types      []byte    // the parameter types that the client last sent
	boundIn    *settings // the settings under which the client last sent them; can be nil
	unbound    bool      // the current server has not received the parameter types
	longData   [][]byte  // the COM_STMT_SEND_LONG_DATA payloads for the next execution
	longSize   int
	overflow   bool // some long data was not kept, because it exceeded maxSize
	cursor     bool

	portability
}

// preparedStatements holds a session's prepared statements. The statement IDs that the client knows
// stay valid after a migration, and are never reused for another statement.
type preparedStatements struct {
	byID    map[uint32]*prepared // by the client's ID
	byName  map[string]*prepared
	highest uint32 // the highest statement ID given to the client
	moved   bool   // the statements have been restored on another server
	size    int
}

// keep adds the length of a statement's text to the total size of the session's prepared
// statements. If the total would exceed maxSize, keep discards the text instead.
func (ps *preparedStatements) keep(p *prepared) {
	if ps.size+len(p.text) > maxSize {
		p.text = ""
	}
	ps.size += len(p.text)
}

func (ps *preparedStatements) discard(p *prepared) {
	if p != nil {
		ps.clearLongData(p)
		ps.size -= len(p.text)
	}
}

// open adds a statement and returns the client's ID for it.
func (ps *preparedStatements) open(p *prepared) uint32 {
	if ps.byID == nil {
		ps.byID = map[uint32]*prepared{}
	}
	ps.highest = max(ps.highest+1, p.id)
	for ps.highest == 0 || ps.byID[ps.highest] != nil { // after the IDs wrap around, skip 0 and the IDs in use
		ps.highest++
	}
	ps.keep(p)
	ps.byID[ps.highest] = p
	return ps.highest
}

// define replaces a named statement, or removes it if p is nil.
func (ps *preparedStatements) define(name string, p *prepared) {
	ps.discard(ps.byName[name])
	delete(ps.byName, name)
	if p == nil {
		return
	}
	if ps.byName == nil {
		ps.byName = map[string]*prepared{}
	}
	p.name, p.analysis = name, statement.Unknown
	if p.text != "" && p.settings != nil {
		p.analysis = new(statement.Analysis)
		p.analysis.Analyze(p.text, p.settings.mode, false)
	}
	ps.keep(p)
	ps.byName[name] = p
}

func (ps *preparedStatements) addLongData(p *prepared, payload []byte) {
	if p.overflow = p.overflow || ps.size+len(payload) > maxSize; !p.overflow {
		p.longData = append(p.longData, bytes.Clone(payload))
		p.longSize, ps.size = p.longSize+len(payload), ps.size+len(payload)
	}
}

func (ps *preparedStatements) clearLongData(p *prepared) {
	ps.size -= p.longSize
	p.longData = nil
	p.longSize = 0
	p.overflow = false
}

// bind records the parameter types in a COM_STMT_EXECUTE payload, and returns the payload to send.
// If the client omits the types and the current server has not received them yet, bind adds the
// recorded types.
func (p *prepared) bind(payload []byte, caps uint32, in *settings) ([]byte, error) {
	if p.parameters == 0 {
		return payload, nil
	}
	b, ok := protocol.ParseBinding(payload, p.parameters, caps)
	switch {
	case !ok: // the payload is malformed, and the server will refuse it
		return payload, nil
	case b.Types != nil:
		p.types = append(p.types[:0], b.Types...)
		p.boundIn = in
	case !p.unbound || p.types == nil:
	case len(payload)+len(p.types) >= wire.MaxPayload:
		return nil, &Obstacle{TooLarge, "parameter types cannot be added to a command of 16 MiB"}
	default:
		payload = b.WithTypes(payload, p.types)
	}
	p.unbound = false
	return payload, nil
}

// keepsEarlierCharset reports whether a COM_STMT_EXECUTE omits its parameters' types, although the character set has changed
// since they were sent. The server then still decodes the values with the earlier one, which another server cannot do.
func (c *Command) keepsEarlierCharset() bool {
	p, now := c.prepared, c.session.settings
	if c.Code() != wire.ComStmtExecute || p == nil || p.boundIn == nil || (p.boundIn.client == now.client && p.boundIn.connection == now.connection) {
		return false
	}
	b, ok := protocol.ParseBinding(c.payload, p.parameters, c.session.caps)
	return ok && b.Types == nil
}

// usesServerID reports whether id may be the current server's ID for one of the statements.
func (ps *preparedStatements) usesServerID(id uint32) bool {
	for _, p := range ps.byID {
		if p.id == id {
			return true
		}
	}
	return false
}

func (ps *preparedStatements) hasCursor() bool {
	for _, p := range ps.byID {
		if p.cursor {
			return true
		}
	}
	return false
}

func (ps *preparedStatements) hasMissingName() bool {
	for _, p := range ps.byName {
		if p.missing {
			return true
		}
	}
	return false
}

func (ps *preparedStatements) check() error {
	for _, p := range ps.byID {
		if p.overflow {
			return &Obstacle{TooLarge, fmt.Sprintf("its prepared statements and their long data exceed %d MiB", maxSize>>20)}
		}
	}
	return nil
}

// maxInspectedText is the longest statement text that the Performance Schema is certain to report
// without truncation.
const maxInspectedText = 1020

// inspected corrects the proxy's list of the statements that the session has created with PREPARE,
// so that it matches the Performance Schema. The parameter listed maps each statement's name to its
// text, as the Performance Schema reports it.
func (ps *preparedStatements) inspected(listed map[string]string) {
	for name, p := range ps.byName {
		if _, ok := listed[name]; !ok && !p.missing {
			ps.define(name, nil)
		}
	}
	for name, text := range listed {
		switch p := ps.byName[name]; {
		case p != nil && p.text == "" && len(text) < maxInspectedText && charset.IsASCII(text):
			ps.define(name, &prepared{text: text, settings: p.settings})
		case p == nil, !sameText(p.text, text): // a stored program has prepared this statement
			ps.define(name, &prepared{})
		default:
			p.existenceUnknown = false
		}
	}
}

func sameText(text, inspected string) bool {
	text, inspected = strings.Trim(text, "; \t\r\n"), strings.Trim(inspected, "; \t\r\n")
	return text == inspected || (len(inspected) >= maxInspectedText && strings.HasPrefix(text, inspected[:maxInspectedText]))
}

// restore prepares all statements again on a new server. Preparing a statement can fail, for
// example because its table was dropped. In that case, the proxy tries again when the client
// executes the statement.
func (ps *preparedStatements) restore(e *environment) error {
	ps.moved = true
	all := slices.AppendSeq(slices.Collect(maps.Values(ps.byID)), maps.Values(ps.byName))
	for _, p := range all {
		p.missing = true
	}
	all = slices.DeleteFunc(all, func(p *prepared) bool { return p.text == "" || p.settings == nil || p.existenceUnknown })
	slices.SortFunc(all, func(a, b *prepared) int { // statements without a schema come first, because a default schema cannot be unset
		return cmp.Or(cmp.Compare(a.settings.schema, b.settings.schema), cmp.Compare(a.id, b.id))
	})
	for _, p := range all {
		if err := p.prepare(e); err != nil && !refused(err) {
			return err
		}
	}
	return nil
}

// preparedText returns the text that PREPARE makes of a literal, or "" if it is not known. The
// server converts the literal to UTF-8, although it then parses the result in the client's
// character set.
func (s *settings) preparedText(literal string) string {
	if s.mode.Encoding == sqltext.UTF8 {
		return literal
	}
	const lastOfUTF8MB3 = 0xffff
	text, ok := s.decode(literal)
	if !ok || strings.ContainsFunc(text, func(r rune) bool { return r > lastOfUTF8MB3 }) {
		return ""
	}
	return text
}

// prepare prepares the statement again, with the settings of its first preparation.
func (p *prepared) prepare(e *environment) error {
	if err := e.enter(p.settings); err != nil {
		return err
	}
	if p.name != "" {
		literal := p.settings.mode.Text(p.settings.encode(p.text))
		err := e.exec("PREPARE " + sqltext.Name(p.name) + " FROM " + literal)
		p.missing = err != nil
		return err
	}
	r, err := e.do(append([]byte{wire.ComStmtPrepare}, p.text...))
	if err != nil {
		return err
	}
	p.id = r.Statement
	p.missing = false
	p.unbound = true
	return p.sendLongData(e.server)
}

// replaceLongData is like sendLongData, but first discards the long data that the server has. It does nothing if the
// server lacks the statement.
func (p *prepared) replaceLongData(server server) error {
	if p.missing {
		return nil
	}
	if _, err := server.do(protocol.ResetStatement(p.id)); err != nil {
		return err
	}
	return p.sendLongData(server)
}

func (p *prepared) sendLongData(server server) error {
	for _, part := range p.longData {
		if _, err := server.do(protocol.WithStatementID(part, p.id)); err != nil {
			return err
		}
	}
	return nil
}

// environment switches a session's default schema and variables, so that each statement can be
// prepared again under its original settings.
type environment struct {
	server
	schema, assignments string // the default schema and the variable assignments that are currently in effect
	// changed lists the variables of preparing that may differ from the session's defaults. No other is assigned,
	// because the master checks every statement of a session that has assigned certain variables.
	changed []string
}

// assignmentsFor returns the assignments that switch to the given settings.
func (e *environment) assignmentsFor(s *settings) string {
	for _, name := range preparing {
		if _, assigned := s.get(name); assigned && !slices.Contains(e.changed, name) {
			e.changed = append(e.changed, name)
		}
	}
	return s.assignments(e.changed)
}

func (e *environment) enter(s *settings) error {
	if err := e.use(s.schema); err != nil {
		return err
	}
	return e.set(e.assignmentsFor(s))
}

func (e *environment) use(schema string) error {
	switch {
	case schema == e.schema:
		return nil
	case schema == "":
		return &Obstacle{RestoreFailed, "its default schema cannot be unset"}
	case !charset.IsASCII(schema):
		if err := e.set(useUTF8); err != nil {
			return err
		}
	}
	if err := e.command(wire.ComInitDB, schema); err != nil {
		return fmt.Errorf("select the default schema: %w", err)
	}
	e.schema = schema
	return nil
}

func (e *environment) set(assignments string) error {
	if assignments == e.assignments {
		return nil
	}
	err := e.exec("SET " + assignments)
	e.assignments = assignments
	if err != nil {
		e.assignments = ""
	}
	return err
}

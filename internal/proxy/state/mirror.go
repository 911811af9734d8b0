package state

import (
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// profile holds the settings and roles that the proxy copies from a client's session to that
// session's connection to a follower. It is immutable.
type profile struct {
	settings  *settings
	role      string
	wasReset  bool
	portable  bool     // false if the settings keep all queries on the master
	variables []string // the names of the variables that are reproduced
	// assignments holds the SET assignments for the variables in the field above. The field key
	// identifies the whole profile.
	assignments, key string
}

// followerSettings are the assignments that make a follower run each query as a transaction of its
// own. The lock_wait_timeout is short, so that a query that is blocked by a metadata lock on the
// follower soon falls back to the master, where the lock may be free.
const followerSettings = "autocommit = ON, transaction_read_only = ON, transaction_isolation = 'REPEATABLE-READ', lock_wait_timeout = 1, " +
	trackVariables + " = '', " + trackTransaction + " = OFF"

func profileOf(s *Session) *profile {
	p := &profile{settings: s.settings, role: s.role.argument, wasReset: s.wasReset, portable: !statement.IsSystemSchema(s.settings.schema)}
	if value, _ := s.settings.effective("sql_auto_is_null"); value == "ON" {
		p.portable = false
	}
	var assignments []string
	for _, v := range s.settings.variables {
		switch v.name {
		case "autocommit", "completion_type", "transaction_isolation", "transaction_read_only", "wait_timeout":
			continue
		case "profiling", "session_track_gtids":
			p.portable = p.portable && v.value == "OFF"
		case "timestamp", "insert_id", "gtid_next", "optimizer_trace", "character_set_database", "collation_database":
			p.portable = false
		}
		p.variables, assignments = append(p.variables, v.name), append(assignments, v.assignment())
	}
	if s.settings.results != "" {
		p.variables = append(p.variables, "character_set_results")
	}
	p.assignments = strings.Join(append(assignments, followerSettings), ", ")
	slices.Sort(assignments) // drivers repeat the same assignments, which changes only their order
	p.key = strings.Join(append(assignments, s.settings.schema, s.settings.results, s.settings.forPreparing(), p.role), "\x00")
	return p
}

// Mirror records the settings and prepared statements that the proxy has copied from a client's
// session to that session's connection to a follower. The zero value describes a connection that
// has just logged in without a default schema.
type Mirror struct {
	profile    *profile
	schema     string
	statements map[mirrored]uint32 // the IDs of prepared statements
	// unverified is the follower's row for identityColumns, until Offload.Join has compared it with the master's.
	unverified []byte
}

// mirrored identifies the copy of a client's prepared statement.
type mirrored struct {
	original   *prepared
	types      string // the types of the parameters
	generation uint64 // see portability.generation
}

// identityColumns select what must be equal in the sessions on the follower and on the master. The two logins
// can match different accounts and activate different roles.
var identityColumns = strings.Join(asBinary("CURRENT_USER()", "CURRENT_ROLE()"), ", ")

// maxMirroredStatements limits the prepared statements of a Mirror. At the limit, an arbitrary statement
// is closed.
const maxMirroredStatements = 128

// Serves reports whether SET statements can bring the follower connection into the state that a
// query needs. If not, the query needs a new connection.
func (m *Mirror) Serves(o *Offload) bool {
	old, p := m.profile, o.profile
	if old != nil && old.settings.defaults != p.settings.defaults {
		return false
	}
	return old == nil || old == p || (old.wasReset == p.wasReset && (old.role == "" || p.role != "") && (m.schema == "" || p.settings.schema != "") &&
		!slices.ContainsFunc(old.variables, func(name string) bool { return !slices.Contains(p.variables, name) }))
}

// Pipeline is a Conn that can send several commands at once.
type Pipeline interface {
	Conn
	// DoAll returns a response for each command. It returns an error only if the connection fails.
	DoAll(payloads [][]byte) ([]*protocol.Response, error)
}

// script is a Conn that only collects commands, and reports success for each.
type script [][]byte

// Do implements Conn.
func (s *script) Do(payload []byte) (*protocol.Response, error) {
	*s = append(*s, payload)
	return new(protocol.Response), nil
}

// Update gives the connection the session's settings, in one round trip unless the connection is new. After
// an error, the connection must be closed.
func (m *Mirror) Update(follower Pipeline, o *Offload) error {
	s, p := o.command.session, o.profile
	if m.profile != nil && m.profile.key == p.key {
		m.profile = p
		return nil
	}
	if m.profile == nil {
		if err := s.RestoreOptions(follower); err != nil {
			return err
		}
		if err := s.restoreDefaults(server{follower, s.caps}, func(string) error { return nil }); err != nil { // the script has the SET
			return err
		}
	}
	var commands script
	server := server{&commands, s.caps}
	e := &environment{server: server, schema: m.schema}
	steps := []func() error{
		func() error { return m.closeStatements(server, func(mirrored) bool { return true }) },
		func() error { return s.setBasics(server, enableTrackers) },
		func() error { return s.restoreRole(server) },
		func() error { return e.enter(p.settings) },
		func() error { return server.exec("SET " + p.assignments) },
	}
	identifies := m.profile == nil || m.profile.role != p.role || m.unverified != nil
	if identifies {
		steps = append(steps, func() error { return server.exec(SelectClause + identityColumns + " LIMIT 1") })
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	last, err := commands.run(follower)
	if err != nil {
		return err
	}
	if identifies && len(last.Rows) != 1 {
		return fmt.Errorf("read the session's identity: %w", protocol.ErrProtocol)
	}
	if identifies {
		m.unverified = last.Rows[0]
	}
	m.profile, m.schema = p, e.schema
	return nil
}

// run sends the commands, and returns the last response or the first error.
func (s script) run(conn Pipeline) (last *protocol.Response, err error) {
	responses, err := conn.DoAll(s)
	for _, last = range responses {
		if last.Err != nil {
			return nil, last.Err
		}
	}
	return last, err
}

// closeStatements closes the prepared statements that satisfy a condition.
func (m *Mirror) closeStatements(server server, condition func(mirrored) bool) error {
	for key, id := range m.statements {
		if !condition(key) {
			continue
		}
		delete(m.statements, key)
		if err := server.closeStatement(id); err != nil {
			return err
		}
	}
	return nil
}

// Outlives reports whether the follower has a copy of a prepared statement that the command closes.
func (m *Mirror) Outlives(c *Command) bool {
	if code := c.Code(); code != wire.ComStmtClose {
		return code == wire.ComReset && len(m.statements) > 0
	}
	for key := range m.statements {
		if key.original == c.prepared {
			return true
		}
	}
	return false
}

// Close closes those copies, so that a follower has no statement that the master has not. After an error, the
// connection must be closed.
func (m *Mirror) Close(follower Conn, c *Command) error {
	return m.closeStatements(server{follower, c.session.caps}, func(key mirrored) bool { return c.Code() == wire.ComReset || key.original == c.prepared })
}

// FirstExecution reports whether the query is a prepared statement that has never been executed.
func (o *Offload) FirstExecution() bool {
	p := o.command.prepared
	return p != nil && !p.executed
}

// Command returns the payload that runs the query on the follower. If the query is a prepared
// statement, Command first prepares it on the follower if necessary. The statement is prepared
// again for other parameter types, because the server remembers the types from
// one execution to the next.
func (m *Mirror) Command(follower Conn, o *Offload) ([]byte, error) {
	c := o.command
	if c.Code() == wire.ComQuery {
		return c.payload, nil
	}
	p, server := c.prepared, server{follower, c.session.caps}
	key := mirrored{p, string(o.types), p.generation}
	id, ok := m.statements[key]
	if !ok {
		obsolete := func(other mirrored) bool { return other.original == p || len(m.statements) >= maxMirroredStatements }
		if err := m.closeStatements(server, obsolete); err != nil {
			return nil, err
		}
		r, err := server.do(append([]byte{wire.ComStmtPrepare}, p.text...))
		if err != nil {
			return nil, err
		}
		if m.statements == nil {
			m.statements = map[mirrored]uint32{}
		}
		id, m.statements[key] = r.Statement, r.Statement
	}
	payload := protocol.WithStatementID(c.payload, id)
	if b, _ := protocol.ParseBinding(payload, p.parameters, server.caps); p.parameters > 0 && b.Types == nil {
		payload = b.WithTypes(payload, o.types)
	}
	return payload, nil
}

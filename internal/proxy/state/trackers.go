package state

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// The variables that control the trackers which the proxy needs.
const (
	trackVariables   = "session_track_system_variables"
	trackSchema      = "session_track_schema"
	trackTransaction = "session_track_transaction_info"

	enableTrackers = trackVariables + " = '*', " + trackSchema + " = ON, " + trackTransaction + " = CHARACTERISTICS"
	// reportSettings makes the server report the variables that Session always needs.
	reportSettings = "sql_mode = @@sql_mode, autocommit = @@autocommit, completion_type = @@completion_type, character_set_client = @@character_set_client, " +
		"collation_connection = @@collation_connection"
	// clearDiagnostics is a statement that changes neither FOUND_ROWS() nor the next transaction.
	clearDiagnostics = "SET " + trackSchema + " = ON"
)

const changedTrackers = "reports may have been missed while it changed its session trackers"

// TrackerSettings are the reports that a client expects. The zero value stands for MySQL's defaults.
type TrackerSettings struct {
	variables                    []string // nil for the default
	noSchema                     bool
	transaction, characteristics bool
}

var defaultTracked = []string{"time_zone", "autocommit", "character_set_client", "character_set_results", "character_set_connection"}

// Set applies the value of a system variable, and reports whether it is one of the tracker variables.
func (t *TrackerSettings) Set(name, value string) bool {
	switch value = strings.ToLower(value); name {
	case trackVariables:
		t.variables = strings.Split(strings.ReplaceAll(value, " ", ""), ",")
	case trackSchema:
		t.noSchema = value == "0" || value == "off" || value == "false"
	case trackTransaction:
		t.characteristics = value == "2" || value == "characteristics"
		t.transaction = value == "1" || value == "state" || t.characteristics
	default:
		return false
	}
	return true
}

func isTrackerVariable(name string) bool {
	return name == trackVariables || name == trackSchema || name == trackTransaction
}

// trackers is the state of the server's session trackers. The proxy shares them with the client: it
// enables all reports, and passes on those that the client expects.
type trackers struct {
	client  TrackerSettings
	enabled bool
	refused bool // by the server
	// overridden is set after the client has assigned a tracker variable, until Track runs again.
	overridden bool
	// pending is set after a response that could not carry reports. The next OK packet has them.
	pending bool
	// deferred are reports for the client that flush has collected. Its next OK packet gets them.
	deferred []byte
	stale    map[string]bool // variables whose value must be read
	failure  string          // if set, why changes may have been missed permanently
	// staleSchema is set if a change of the default schema may not have been reported.
	staleSchema bool
}

// expected reports whether the client gets a change that a command has caused.
func (t *trackers) expected(change protocol.Change, c *Command) bool {
	unfiltered := func(variable string) bool { return t.stale[variable] || c.hasAssigned(variable) } // it has the client's value
	switch change.Tracker {
	case protocol.TrackVariable:
		list := t.client.variables
		if list == nil {
			list = defaultTracked
		}
		return slices.ContainsFunc(list, func(name string) bool { return name == "*" || name == string(change.Name) }) || unfiltered(trackVariables)
	case protocol.TrackSchema:
		return !t.client.noSchema || unfiltered(trackSchema)
	case protocol.TrackTransaction:
		return t.client.transaction || unfiltered(trackTransaction)
	case protocol.TrackCharacteristics:
		return t.client.characteristics || unfiltered(trackTransaction)
	}
	return true
}

func (t *trackers) markStale(names ...string) {
	if t.stale == nil {
		t.stale = map[string]bool{}
	}
	for _, name := range names {
		if name == "character_set_connection" {
			name = "collation_connection"
		}
		t.stale[name] = true
	}
}

// syntaxUnknown reports whether a variable is stale that determines the meaning of statements.
func (t *trackers) syntaxUnknown() bool {
	return len(t.stale) > 0 && (t.stale["sql_mode"] || t.stale["character_set_client"] || t.stale["collation_connection"])
}

// settingsKnown reports whether the session's settings are those of the next statement. An assignment
// to a tracker variable alone does not change that.
func (t *trackers) settingsKnown() bool {
	if !t.overridden {
		return !t.outdated()
	}
	for name := range t.stale {
		if !isTrackerVariable(name) {
			return false
		}
	}
	return t.failure == "" && !t.staleSchema
}

func (t *trackers) check() error {
	switch {
	case t.failure != "":
		return &Obstacle{UnknownState, t.failure}
	case len(t.stale) > 0:
		return &Obstacle{UnknownState, "the value of @@" + slices.Min(slices.Collect(maps.Keys(t.stale))) + " is not known"}
	case t.staleSchema:
		return &Obstacle{UnknownState, "its default schema is not known"}
	}
	return nil
}

// absorb records the status and the changes in a result. If the result is for a client's command, it
// removes the changes that the client does not expect.
func (s *Session) absorb(r *protocol.Result, c *Command) {
	s.tx.reported(r.Status)
	if s.trackers.pending = r.EOF; !s.tracked || r.Changes == nil {
		return
	}
	// A result set from inside a procedure reports the procedure's own settings.
	transient := c != nil && r.ResultSet && r.Status&wire.StatusMoreResults != 0 && c.runsPrograms()
	r.FilterChanges(func(change protocol.Change) bool {
		switch change.Tracker {
		case protocol.TrackVariable:
			if string(change.Name) != "statement_id" {
				s.variableChanged(string(change.Name), string(change.Value), transient)
			}
		case protocol.TrackSchema:
			s.schemaSelected(string(change.Value))
		case protocol.TrackCharacteristics:
			s.tx.characteristics = string(change.Value)
		case protocol.TrackTransaction:
			s.held.tracked(change.Value)
		}
		return c != nil && s.caps&wire.CapSessionTrack != 0 && (!s.trackers.enabled || s.trackers.expected(change, c))
	})
}

func (s *Session) schemaSelected(name string) {
	s.settings, s.schemaChanged, s.trackers.staleSchema = s.settings.withSchema(name), true, false
	s.settings = s.settings.without("character_set_database").without("collation_database") // reset without a report
	s.used.Add(statement.NameOf(name))
}

func (s *Session) variableChanged(name, value string, transient bool) {
	s.tx.redefined = s.tx.redefined || s.tx.active() && isCharacteristic(name)
	switch name {
	case trackVariables, trackSchema, trackTransaction:
	case "last_insert_id", "identity":
		s.last.unknown |= statement.ReadsInsertID
	case "rand_seed1", "rand_seed2":
		s.trackers.failure = "the state of its random number generator cannot be read"
	case "timestamp", "insert_id": // these also change without a report
		s.trackers.markStale(name)
	default:
		if !transient {
			s.settings = s.settings.with(name, value)
			delete(s.trackers.stale, name)
		}
		if transient || name == "character_set_connection" { // see Statement.Collation
			s.trackers.markStale(name)
		}
	}
}

// outdated reports whether retrack is due.
func (t *trackers) outdated() bool { return t.overridden || t.staleSchema || t.syntaxUnknown() }

func (s *Session) needsTracking() bool {
	return s.tracked && !s.trackers.refused && (!s.trackers.enabled || s.trackers.outdated())
}

// NeedsTracking reports whether Track must precede the command, which must then be described again.
// Track's queries overwrite the last result, so they wait for a statement that does not read it. Other
// commands keep the warnings for a later statement.
func (c *Command) NeedsTracking() bool {
	t := &c.session.trackers
	switch code := c.Code(); {
	case !c.session.needsTracking(), !protocol.HasResponse(code), code == wire.ComPing, code == wire.ComChangeUser:
		return false
	case code == wire.ComReset: // the default schema survives it, and a change may not have been reported
		return t.stale[trackSchema]
	case !t.enabled, code == wire.ComStmtPrepare:
		return true
	}
	return len(c.Analysis.Statements) > 0 && (!c.NeedsThisServer() || c.runsPrograms())
}

// Track enables the session trackers, and reads unreported variables on which the meaning of
// statements depends. It returns an error only if the connection fails.
func (s *Session) Track(conn Conn) error {
	t := &s.trackers
	if !s.needsTracking() {
		return nil
	}
	server := server{conn, s.caps}
	var err error
	wasEnabled := t.enabled
	if !wasEnabled {
		err = s.enableTrackers(server)
	}
	if err == nil && (wasEnabled || t.staleSchema) {
		err = s.retrack(server)
	}
	if refused(err) {
		t.refused, t.failure, err = true, fmt.Sprintf("session tracking could not be enabled: %v", err), nil
	}
	return err
}

func (s *Session) enableTrackers(server server) error {
	r, err := server.query("SET " + enableTrackers + ", " + reportSettings)
	if err != nil {
		return err
	}
	s.absorb(&r.Result, nil)
	if s.trackers.enabled = true; s.settings.client == "" {
		s.trackers.failure = "the server does not report session state"
	}
	if r.Result.Warnings > 0 { // about a deprecated character set or SQL mode
		return server.exec(clearDiagnostics)
	}
	return nil
}

// retrack reads the client's own tracker settings, and what the trackers have missed, and then enables
// all reports again.
func (s *Session) retrack(server server) error {
	if err := s.flush(server); err != nil {
		return err
	}
	if err := s.last.capture(server); err != nil {
		return err
	}
	assigned, tx, locked := s.trackers.stale[trackTransaction], s.tx, s.held.lockedTables
	if err := s.readStale(server); err != nil {
		return err
	}
	schema, err := server.values("DATABASE()")
	if err != nil {
		return err
	}
	r, err := server.query("SET " + enableTrackers)
	if err != nil {
		return err
	}
	s.absorb(&r.Result, nil)
	if s.trackers.overridden, s.trackers.staleSchema = false, false; schema[0] != s.settings.schema {
		s.schemaSelected(schema[0])
	}
	if assigned && !s.trackers.client.transaction { // OFF has cleared the transaction tracker
		s.held.flushed, s.held.lockedTables = s.held.flushed || locked, false
		if err := s.tx.retrack(server, tx); err != nil {
			return err
		}
	}
	s.tx.changed = false
	return s.last.reinstate(server)
}

// flush collects pending reports, which the proxy's own statements would otherwise consume. COM_PING
// keeps the diagnostics area.
func (s *Session) flush(server server) error {
	if !s.trackers.pending || s.tx.aborted {
		return nil
	}
	r, err := server.do([]byte{wire.ComPing})
	if err != nil {
		return err
	}
	s.deferReports(r.Result)
	if s.absorb(&r.Result, nil); !s.last.repeat {
		s.last.warnings = r.Result.Warnings
	}
	return s.last.restoreRowCount(server)
}

// deferReports keeps the changes that the client expects from a result that it does not get.
func (s *Session) deferReports(r protocol.Result) {
	t := &s.trackers
	if s.caps&wire.CapSessionTrack == 0 || t.overridden {
		return
	}
	r.Changes = slices.Clone(r.Changes)
	r.FilterChanges(func(change protocol.Change) bool { return t.expected(change, &Command{Analysis: noStatements}) })
	r.AddChanges(t.deferred)
	t.deferred = r.Changes
}

// addDeferred adds the deferred reports to the first result that can carry them.
func (t *trackers) addDeferred(r *protocol.Result, c *Command) {
	if t.deferred == nil || r.EOF {
		return
	}
	if c.Code() != wire.ComReset && !t.overridden && !c.assignsTracker() { // these discard pending reports
		r.AddChanges(t.deferred)
	}
	t.deferred = nil
}

// readStale reads the variables whose values the trackers have not reported.
func (s *Session) readStale(server server) error {
	for _, name := range slices.Sorted(maps.Keys(s.trackers.stale)) {
		values, err := server.values("@@SESSION." + name)
		if err != nil {
			return err
		}
		value, keep := values[0], true
		switch name {
		case "timestamp": // it is fixed if it does not advance
			again, err := server.values("@@SESSION." + name)
			if err != nil {
				return err
			}
			keep = again[0] == value
		case "collation_connection":
			if err := s.readResultsCollation(server); err != nil {
				return err
			}
		case "insert_id":
			keep = value != "0"
		case "last_insert_id", "identity":
			keep = false
		}
		if s.settings = s.settings.without(name); keep && !s.trackers.client.Set(name, value) {
			s.settings = s.settings.with(name, value)
		}
		delete(s.trackers.stale, name)
	}
	return nil
}

// readResultsCollation reads the collation that SET NAMES may have stored in character_set_results.
func (s *Session) readResultsCollation(server server) error {
	if s.settings.results == "" || s.settings.results == unconvertedResults {
		return nil
	}
	columns, _, err := server.row([]string{"_utf8mb4'a'"})
	if err == nil && columns[0].Collation != 0 {
		s.settings = s.settings.with("character_set_results", strconv.Itoa(int(columns[0].Collation)))
	}
	return err
}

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

// These system variables control the session trackers that the proxy needs.
const (
	trackVariables   = "session_track_system_variables"
	trackSchema      = "session_track_schema"
	trackTransaction = "session_track_transaction_info"

	enableTrackers = trackVariables + " = '*', " + trackSchema + " = ON, " + trackTransaction + " = CHARACTERISTICS"
	// reportSettings is a list of SET assignments for the variables that a Session must always
	// know. Each variable is assigned to itself, which makes the server report its value.
	reportSettings = "sql_mode = @@sql_mode, autocommit = @@autocommit, completion_type = @@completion_type, character_set_client = @@character_set_client, " +
		"collation_connection = @@collation_connection"
	// clearDiagnostics is a statement that clears the diagnostics area. It changes neither
	// FOUND_ROWS() nor the characteristics of the next transaction.
	clearDiagnostics = "SET " + trackSchema + " = ON"
)

const changedTrackers = "reports may have been missed while it changed its session trackers"

// TrackerSettings describes which session state changes a client expects the server to report. The
// zero value stands for MySQL's defaults.
type TrackerSettings struct {
	variables                    []string // the tracked system variables; nil for MySQL's default list
	noSchema                     bool
	transaction, characteristics bool
}

var defaultTracked = []string{"time_zone", "autocommit", "character_set_client", "character_set_results", "character_set_connection"}

// statementID is a variable that changes with each statement.
const statementID = "statement_id"

func (t *TrackerSettings) tracksStatementID() bool {
	return slices.Contains(t.variables, "*") || slices.Contains(t.variables, statementID)
}

// Set applies the value of a system variable, and reports whether it is one of the tracker variables.
func (t *TrackerSettings) Set(name, value string) bool {
	value = strings.ToLower(value)
	switch name {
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

// trackers is the state of the server's session trackers, which report changes of session state.
// The proxy and the client share these trackers. The proxy enables all of them, but forwards only
// the reports that the client expects.
type trackers struct {
	client  TrackerSettings
	enabled bool
	refused bool // the server has refused to enable the trackers
	// overridden is set after the client has assigned a tracker variable, until Track runs again.
	overridden bool
	// pending is set after an ERR or EOF packet, which has no room for session state changes. The
	// server reports those changes in its next OK packet.
	pending bool
	// deferred holds state change reports that Session.flush has collected for the client. They are
	// added to the client's next OK packet.
	deferred []byte
	stale    map[string]bool // variables whose current value is unknown and must be read from the server
	failure  string          // if not empty, explains why the proxy may have missed state changes that it cannot read later
	// staleSchema is set if a change of the default schema may not have been reported.
	staleSchema bool
	doubted     bool // see Session.DoubtDefaults
	// unreported holds the identifiers of the commands that may have changed collation_database without a report.
	unreported statement.NameSet
	leftSchema bool // the summary of earlier such identifiers: one may have changed it
	// unsettled is a prepared statement whose settings are not known yet. When the statement was
	// prepared, the proxy did not know the current values of some variables. This happens, for
	// example, if one command has SET CHARACTER SET followed by PREPARE.
	//
	// unsettledIn holds the settings that the proxy had recorded for the session at that PREPARE.
	// The proxy reads the missing values from the server later. They are valid for the prepared
	// statement only if the session's recorded settings still equal unsettledIn at that time.
	unsettled   *prepared
	unsettledIn *settings

	// These fields decide when Command.shortenTrackedList runs.
	longList     bool // the server has reported variables since then
	quietResults int  // the number of results since the last report of a variable
}

// expected reports whether the client expects to be told of a state change that command c has
// caused.
func (t *trackers) expected(change protocol.Change, c *Command) bool {
	// unfiltered reports whether the client has set the given session_track_* variable itself. The
	// server then reports exactly what the client asked for, so no filtering is needed.
	unfiltered := func(variable string) bool { return t.stale[variable] || c.hasAssigned(variable) }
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
	t.unsettled = nil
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

// syntaxUnknown reports whether the proxy lacks the current value of a variable that affects how
// statements are parsed, such as sql_mode.
func (t *trackers) syntaxUnknown() bool {
	return len(t.stale) > 0 && (t.stale["sql_mode"] || t.stale["character_set_client"] || t.stale["collation_connection"])
}

// settingsKnown reports whether the recorded settings are certain to apply to the next statement.
// If the client has assigned only session_track_* variables, the settings are still known. If it
// has assigned other variables as well, the server may not have reported their values.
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

// absorb records the status flags and the state change reports of a result. If the result is for a
// client's command, absorb also removes the reports that the client does not expect.
func (s *Session) absorb(r *protocol.Result, c *Command) {
	wasActive := s.tx.active()
	s.tx.reported(r.Status)
	s.trackers.quietResults++
	// These commands have no statement ID. If no report of the client's was pending, the ID is that of the proxy's
	// own query, whose result has ended with an EOF packet.
	ownID := c != nil && !s.trackers.pending && (c.Code() == wire.ComPing || c.Code() == wire.ComStmtReset)
	s.trackers.pending = r.EOF
	if !s.tracked || r.Changes == nil {
		return
	}
	// Detect a result set that comes from inside a procedure. Its state change reports describe the
	// procedure's temporary settings, not the session's settings.
	transient := c != nil && r.ResultSet && r.Status&wire.StatusMoreResults != 0 && c.runsPrograms()
	r.FilterChanges(func(change protocol.Change) bool {
		switch change.Tracker {
		case protocol.TrackVariable:
			if string(change.Name) != statementID {
				s.trackers.longList, s.trackers.quietResults = true, 0
				s.variableChanged(string(change.Name), string(change.Value), transient)
			} else if ownID {
				return false
			}
		case protocol.TrackSchema:
			s.schemaReported(string(change.Value), transient)
		case protocol.TrackCharacteristics:
			// After CREATE or DROP TEMPORARY TABLE, the tracker reports the end of a transaction that remains open.
			if !wasActive || !s.tx.active() || c == nil || !c.changesTemporaryTables() {
				s.tx.characteristics = string(change.Value)
			}
		case protocol.TrackTransaction:
			s.held.tracked(change.Value)
			s.tx.tracked(change.Value, c != nil && c.current() == statement.Call)
		}
		return c != nil && s.caps&wire.CapSessionTrack != 0 && (!s.trackers.enabled || s.trackers.expected(change, c))
	})
}

// schemaReported records a report of the default schema. A transient report names the schema of a
// running procedure. The server selects the session's schema again when the procedure ends, but
// does not report that in an ERR packet.
func (s *Session) schemaReported(name string, transient bool) {
	if !transient {
		s.schemaSelected(name)
		return
	}
	dropped := name == "" && s.settings.schema != "" // the dropped schema may be the session's
	stale := s.trackers.staleSchema || dropped
	s.use(statement.NameOf(name))
	s.schemaSelected(s.settings.schema)
	s.trackers.staleSchema = stale
}

func (s *Session) schemaSelected(name string) {
	s.settings = s.settings.withSchema(name)
	s.schemaChanged = true
	s.trackers.staleSchema = false
	s.trackers.unreported, s.trackers.leftSchema = statement.NameSet{}, false
	delete(s.trackers.stale, databaseCollation)
	s.settings = s.settings.without(databaseCharset).without(databaseCollation) // the server resets these variables without reporting it
	s.use(statement.NameOf(name))
}

func (s *Session) variableChanged(name, value string, transient bool) {
	s.tx.redefined = s.tx.redefined || (s.tx.active() && isCharacteristic(name))
	switch name {
	case trackVariables, trackSchema, trackTransaction:
	case "last_insert_id", "identity":
		s.last.forgetInsertID()
	case "rand_seed1", "rand_seed2":
		s.trackers.failure = "the state of its random number generator cannot be read"
	case "timestamp", "insert_id": // these variables can also change without being reported
		s.trackers.markStale(name)
	default:
		if !transient {
			s.settings = s.settings.with(name, value)
			delete(s.trackers.stale, name)
		}
		// The reported value may not describe the session: it comes from inside a procedure, or it
		// is a character set without its collation (see Statement.Collation). Read the variable
		// later.
		if transient || name == "character_set_connection" {
			s.trackers.markStale(name)
		}
	}
}

// outdated reports whether the recorded schema or system variables may be out of date, so that the
// proxy must read them from the server again; see Session.retrack.
func (t *trackers) outdated() bool {
	return t.overridden || t.staleSchema || t.doubted || t.syntaxUnknown()
}

func (s *Session) needsTracking() bool {
	return s.tracked && !s.trackers.refused && (!s.trackers.enabled || s.trackers.outdated())
}

// NeedsTracking reports whether Track must be called before the command. After Track, the caller
// must call Describe again.
//
// Track runs queries that overwrite the warnings and values such as FOUND_ROWS(), so it is
// postponed while the client may still need them. Track is therefore skipped before a command that
// reads these values. It is also skipped before a command that is not an SQL statement, such as
// COM_INIT_DB, because a later statement can still read the earlier warnings.
func (c *Command) NeedsTracking() bool {
	t := &c.session.trackers
	switch code := c.Code(); {
	case !c.session.needsTracking(), !protocol.HasResponse(code), code == wire.ComPing, code == wire.ComChangeUser:
		return false
	case code == wire.ComReset: // the default schema survives the reset, and the server may not have reported a change of schema
		return t.stale[trackSchema]
	case !t.enabled, code == wire.ComStmtPrepare:
		return true
	}
	// The changes that a program makes are missed unless the trackers are enabled. Track is
	// therefore postponed only if the command may read a value that Track would certainly lose.
	if c.runsPrograms() {
		return c.Analysis.Effects&c.session.last.unrestorable() == 0
	}
	return len(c.Analysis.Statements) > 0 && !c.NeedsThisServer()
}

// Track enables the session trackers, and records the session's defaults. It also reads the variables that affect parsing,
// such as sql_mode, if the server has not reported them. It returns an error only if the connection fails.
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
		s.TrackingRefused(err)
		err = nil
	}
	return err
}

// TrackingRefused records that the server has refused a statement of Track.
func (s *Session) TrackingRefused(err error) {
	s.trackers.refused = true
	s.trackers.failure = fmt.Sprintf("session tracking could not be enabled: %v", err)
}

func (s *Session) enableTrackers(server server) error {
	generation := s.generationOf(server.conn)
	if known := s.shared.knownStart(s.loginKind(), generation); known != nil {
		return s.startAs(known, server.conn)
	}
	r, defaults, err := s.setAndConfirmDefaults(server)
	if err != nil {
		return err
	}
	report := reportOf(r.Result)
	s.absorb(&r.Result, nil)
	if defaults == nil || s.shared.needsInitConnect(generation) {
		if defaults, err = s.learnDefaults(server); err != nil {
			return err
		}
	}
	s.settings = s.settings.withDefaults(defaults)
	s.trackers.enabled = true
	if s.settings.client == "" {
		s.trackers.failure = "the server does not report session state"
	} else if generation != 0 && s.generationOf(server.conn) == generation {
		s.shared.recordStart(s.loginKind(), knownStart{generation: generation, defaults: defaults, report: report})
	}
	if r.Result.Warnings > 0 { // clear the warnings of the proxy's own SET, which concern a deprecated character set or SQL mode
		return server.exec(clearDiagnostics)
	}
	return nil
}

// retrack brings the recorded state up to date, for example after the client has changed a
// session_track_* variable. It reads the client's tracker settings and any state that the server
// has not reported. It then enables all session trackers again.
func (s *Session) retrack(server server) error {
	if err := s.flush(server); err != nil {
		return err
	}
	if err := s.last.capture(server); err != nil {
		return err
	}
	assigned := s.trackers.stale[trackTransaction]
	tx := s.tx
	locked := s.held.lockedTables
	t := &s.trackers
	unsettled, unchanged := t.unsettled, t.unsettledIn == s.settings && !t.overridden && !t.staleSchema && t.failure == ""
	if err := s.readStale(server); err != nil {
		return err
	}
	t.unsettled = nil
	if unsettled != nil && unchanged {
		unsettled.settings = s.settings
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
	s.trackers.overridden, s.trackers.staleSchema = false, false
	s.trackers.doubted = false
	if schema[0] != s.settings.schema {
		s.schemaSelected(schema[0])
	}
	if assigned && !s.trackers.client.transaction { // the client set session_track_transaction_info to OFF, which cleared that tracker's state
		s.held.flushed, s.held.lockedTables = s.held.flushed || locked, false
		if err := s.tx.retrack(server, tx); err != nil {
			return err
		}
	}
	s.tx.changed = false
	return s.last.reinstate(server)
}

// flush fetches the session state changes that the server has not reported yet, because its last
// response ended with an ERR or EOF packet. Otherwise the server would report them in response to
// one of the proxy's own statements, and the client would miss them. flush uses COM_PING, because
// that command preserves the diagnostics area.
func (s *Session) flush(server server) error {
	if !s.trackers.pending {
		return nil
	}
	r, err := server.do([]byte{wire.ComPing})
	if err != nil {
		return err
	}
	s.deferReports(r.Result)
	s.absorb(&r.Result, nil)
	if !s.last.repeat && !s.last.ranOnFollower {
		s.last.warnings = r.Result.Warnings
	}
	return s.last.restoreRowCount(server)
}

// deferReports saves the state change reports of a result that is not forwarded to the client, so
// that the client receives them later. It saves only the reports that the client expects.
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

// addDeferred adds the saved state change reports (see deferReports) to result r, if r can carry
// them.
func (t *trackers) addDeferred(r *protocol.Result, c *Command) {
	if t.deferred == nil || r.EOF {
		return
	}
	// The server discards its pending reports at COM_RESET_CONNECTION, and when a session_track_*
	// variable is assigned. Discard the saved reports in the same cases.
	if c.Code() != wire.ComReset && !t.overridden && !c.assignsTracker() {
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
		case "timestamp": // the session has set a fixed timestamp if two reads return the same value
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
		s.settings = s.settings.without(name)
		if keep && !s.trackers.client.Set(name, value) {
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

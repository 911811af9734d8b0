package state

import (
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// Selecting a schema sets collation_database and character_set_database to the schema's defaults. The server
// also selects the default schema again after it has loaded or run a stored program of another schema. It
// reports that only in an OK packet, and only while session_track_schema is on. This file handles the sessions
// for which a missed report matters.

const (
	databaseCollation = "collation_database"
	databaseCharset   = "character_set_database"
)

// assignedCollation reports whether the client has assigned one of the two variables since the server last
// selected a schema.
func (s *Session) assignedCollation() bool {
	_, collation := s.settings.get(databaseCollation)
	_, charset := s.settings.get(databaseCharset)
	return collation || charset
}

// keepsResetSchema reports whether the server has not selected the default schema since COM_RESET_CONNECTION,
// which sets both variables to their global values.
func (s *Session) keepsResetSchema() bool {
	return s.wasReset && !s.schemaChanged && s.settings.schema != ""
}

// hasOwnCollation reports whether collation_database may differ from the collation of the default schema.
func (s *Session) hasOwnCollation() bool { return s.keepsResetSchema() || s.assignedCollation() }

// recordUnreported records a command whose response may lack state change reports.
func (c *Command) recordUnreported() {
	s := c.session
	if !s.hasOwnCollation() {
		return
	}
	switch p := c.prepared; {
	case c.Code() == wire.ComStmtPrepare: // a failed preparation may have loaded programs
		s.preparedWithoutReport(c.analyze(new(statement.Analysis), string(c.payload[1:]), false))
	case p != nil && p.settings != nil && p.settings.schema != s.settings.schema: // it runs in the schema of its preparation
		s.trackers.markStale(databaseCollation)
	default:
		s.addUnreported(c.Analysis.Names)
	}
}

// preparedWithoutReport records a COM_STMT_PREPARE, whose response never has state change reports.
func (s *Session) preparedWithoutReport(a *statement.Analysis) {
	switch {
	case !s.hasOwnCollation():
	case a == statement.Unknown:
		s.trackers.markStale(databaseCollation)
	default:
		s.addUnreported(a.Names)
	}
}

func (s *Session) addUnreported(names []statement.Name) {
	if !s.tracked {
		return
	}
	schema := statement.NameOf(s.settings.schema)
	s.use(schema) // CheckPrograms waits for the catalog only if the session has used a name
	s.trackers.unreported.Add(schema)
	s.trackers.unreported.Add(names...)
}

// recordDatabaseCollation records a SET of the given variables. A delayed report of the schema follows the reports
// of the variables in the same packet, and has then removed the assigned value.
func (s *Session) recordDatabaseCollation(variables []string) {
	assigns := slices.Contains(variables, databaseCollation) || slices.Contains(variables, databaseCharset)
	if assigns && !s.assignedCollation() {
		s.trackers.markStale(databaseCollation)
	}
}

// checkDatabaseCollation returns an Obstacle if a stored program may have changed collation_database without
// a report.
func (s *Session) checkDatabaseCollation(p Programs) error {
	names := &s.trackers.unreported
	if s.trackers.leftSchema || (!names.Empty() && p.LeavesSchema(names, statement.NameOf(s.settings.schema), s.usage.since)) {
		return &Obstacle{UnknownState, "a stored program may have changed @@" + databaseCollation}
	}
	return nil
}

// summarizeUnreported replaces the identifiers in trackers.unreported with their effect. The catalog must be current.
func (s *Session) summarizeUnreported(p Programs) {
	if s.checkDatabaseCollation(p) != nil {
		s.trackers.leftSchema = true
	}
	s.trackers.unreported = statement.NameSet{}
}

// readDatabaseCollation asks the server for collation_database, if a change may not have been reported.
func (s *Session) readDatabaseCollation(server server) error {
	if s.trackers.unreported.Empty() && !s.trackers.leftSchema {
		return nil
	}
	values, err := server.values("@@SESSION."+databaseCollation, "@@GLOBAL."+databaseCollation)
	switch {
	case err != nil:
		return err
	case s.assignedCollation():
		s.settings = s.settings.with(databaseCollation, values[0])
	case values[0] != values[1]:
		s.schemaSelected(s.settings.schema)
	}
	s.trackers.unreported, s.trackers.leftSchema = statement.NameSet{}, false
	return nil
}

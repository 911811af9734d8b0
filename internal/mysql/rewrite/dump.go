package rewrite

import "slices"

// dumpMarkers lists the assignments by which the output of mysqldump is recognized. A dump's header
// saves some system variables in user variables, as in SET @OLD_TIME_ZONE=@@TIME_ZONE, and its
// footer restores them. Several assignments are listed, because each of them can be suppressed by
// an option of mysqldump.
//
// Ordinary scripts save the same variables. A SET that saves a variable therefore counts as the
// start of a dump in only two cases: the SET is in an executable comment (/*!40101 ... */), or the
// user variable has a name that only mysqldump uses.
var dumpMarkers = [...]struct {
	user, system string
	plain        bool // the marker counts even outside an executable comment
	last         bool // restoring this variable ends the dump, even if other markers have not been restored
}{
	{user: "old_character_set_client", system: "character_set_client", last: true},
	{user: "old_time_zone", system: "time_zone"},
	markerSQLMode: {user: "old_sql_mode", system: "sql_mode"},
	{user: "saved_cs_client", system: "character_set_client"}, // mysqldump saves this variable around each definition, even with --compact
	{user: "mysqldump_temp_log_bin", system: "sql_log_bin", plain: true},
}

const markerSQLMode = 2

func (s *Session) inDump() bool { return s.saved != 0 }

// trackDump detects where the output of mysqldump begins and ends, by examining one assignment of a
// SET statement. An assignment from the dump's header marks the session as loading a dump, and the
// assignments from the footer clear that mark; see dumpMarkers. The parameter versioned is true if
// the SET is in an executable comment.
func (s *Session) trackDump(item setItem, versioned bool) {
	for i, m := range dumpMarkers {
		switch {
		case item.scope == scopeUser && item.name == m.user && item.copies(m.system) && (versioned || m.plain):
			s.saved |= 1 << i
		case item.scope != scopeSession || item.name != m.system || !item.mentions(m.user):
		case m.last:
			s.saved = 0
		default:
			s.saved &^= 1 << i
		}
	}
}

// pumpHeader lists the SET statements by which the output of mysqlpump is recognized. Each element
// holds the variables that one statement sets. The rules for mysqldump do not recognize this
// output, because mysqlpump does not put these statements in executable comments. MySQL Workbench
// scripts begin similarly, but do not match, because they save and set sql_mode in one statement.
var pumpHeader = [...][]string{
	{"old_unique_checks", "unique_checks"},
	{"old_foreign_key_checks", "foreign_key_checks"},
	{"old_sql_mode"},
	{"sql_mode"},
}

// trackPump recognizes the output of mysqlpump. It compares each SET statement with the next
// expected statement in pumpHeader. Once all of them have matched, it records that the session is
// loading a dump.
func (s *Session) trackPump(items []setItem) {
	matches := func(names []string) bool {
		return slices.EqualFunc(items, names, func(item setItem, name string) bool { return item.name == name })
	}
	if !matches(pumpHeader[s.pump]) {
		s.pump = 0
		if !matches(pumpHeader[0]) {
			return
		}
	}
	if s.pump++; int(s.pump) < len(pumpHeader) {
		return
	}
	s.pump = 0
	if items[0].value.At(0).Text == `"NO_AUTO_VALUE_ON_ZERO"` {
		s.saved |= 1 << markerSQLMode
	}
}

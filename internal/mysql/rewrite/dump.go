package rewrite

import "slices"

// dumpMarkers are the system variables that a dump saves in its header and restores in its footer.
// Each can be suppressed by a mysqldump option, but not all of them at once. Ordinary scripts save
// the same variables, so a marker counts only in an executable comment, or under a name that only
// mysqldump uses.
var dumpMarkers = [...]struct {
	user, system string
	plain        bool // it is not in an executable comment
	last         bool // restoring it ends the dump, whatever else is still saved
}{
	{user: "old_character_set_client", system: "character_set_client", last: true},
	{user: "old_time_zone", system: "time_zone"},
	markerSQLMode: {user: "old_sql_mode", system: "sql_mode"},
	{user: "saved_cs_client", system: "character_set_client"}, // around each definition, even with --compact
	{user: "mysqldump_temp_log_bin", system: "sql_log_bin", plain: true},
}

const markerSQLMode = 2

func (s *Session) inDump() bool { return s.saved != 0 }

// trackDump begins or ends a dump if an assignment belongs to its header or footer.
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

// pumpHeader lists the variables of the first statements of mysqlpump, which uses no executable comments.
// MySQL Workbench scripts begin the same way, but save and set sql_mode in one statement.
var pumpHeader = [...][]string{
	{"old_unique_checks", "unique_checks"},
	{"old_foreign_key_checks", "foreign_key_checks"},
	{"old_sql_mode"},
	{"sql_mode"},
}

// trackPump begins a dump if a SET statement completes pumpHeader.
func (s *Session) trackPump(items []setItem) {
	matches := func(names []string) bool {
		return slices.EqualFunc(items, names, func(item setItem, name string) bool { return item.name == name })
	}
	if !matches(pumpHeader[s.pump]) {
		if s.pump = 0; !matches(pumpHeader[0]) {
			return
		}
	}
	if s.pump++; int(s.pump) < len(pumpHeader) {
		return
	}
	if s.pump = 0; items[0].value.At(0).Text == `"NO_AUTO_VALUE_ON_ZERO"` {
		s.saved |= 1 << markerSQLMode
	}
}

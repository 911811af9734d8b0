package rewrite

import (
	"slices"
	"strings"
)

// assignment is the only one of a SET.
type assignment struct {
	global bool
	user   bool // @name
	name   string
	value  []token
}

// assignment returns false for what is none, or more than one.
func (s statement) assignment() (a assignment, ok bool) {
	if s.find(1, ",") > 0 {
		return a, false
	}
	i := 1
	if s.is(i, "@", "@@") {
		a.user = s.is(i, "@")
		i++
	}
	if s.is(i, "global", "persist", "persist_only", "session", "local") {
		a.global = !s.is(i, "session", "local")
		i++
		if s.is(i, ".") {
			i++
		}
	}
	if i >= len(s.tokens) {
		return a, false
	}
	a.name = strings.ToLower(s.tokens[i].text)
	i++
	if s.is(i, ":") {
		i++
	}
	if !s.is(i, "=") {
		return a, false
	}
	a.value = s.tokens[i+1:]
	return a, len(a.value) > 0
}

// heads are how the user variables begin in which dumps keep a session's settings.
var heads = []string{"old_", "mysqldump_", "saved_", "var_disable_keys"}

// harmless are variables that clients may not set, with the values that they have anyhow,
// besides DEFAULT.
// No values: none matters.
var harmless = map[string][]string{
	"binlog_format":                      {"row"},
	"bulk_insert_buffer_size":            nil, // of MyISAM
	"gtid_next":                          {"automatic"},
	"innodb_strict_mode":                 {"1", "on", "true"},
	"sql_generate_invisible_primary_key": {"0", "off", "false"},
	"sql_log_bin":                        {"1", "on", "true"},
	"sql_require_primary_key":            {"0", "off", "false"},
}

func (s *Session) set(one statement) []edit {
	a, ok := one.assignment()
	if !ok {
		return append(sqlMode(one), s.collations(one)...)
	}
	if a.user {
		s.dump = s.dump || slices.ContainsFunc(heads, func(h string) bool { return strings.HasPrefix(a.name, h) })
		return nil
	}
	if a.name == "collation_connection" && a.value[len(a.value)-1].is("old_"+a.name) {
		*s = Session{} // the end of a dump, also of phpMyAdmin's
		return nil
	}
	values, known := harmless[a.name]
	switch {
	case known && !a.global && (values == nil || len(a.value) == 1 && (a.value[0].is("default") || slices.Contains(values, strings.ToLower(a.value[0].text)))):
		return one.whole(nothing)
	case a.name == "sql_log_bin" && (s.dump || a.value[len(a.value)-1].is("mysqldump_temp_log_bin")):
		return one.whole(warning("sql_log_bin stays on, all members load the dump"))
	case a.name == "gtid_purged" && s.dump:
		return one.whole(warning("gtid_purged is not changed, the dump gets transactions of its own"))
	case s.dump && (a.global || a.name == "innodb_strict_mode"):
		return one.whole(warning(a.name + " is not changed"))
	}
	if edits, ok := settable(one, a); ok {
		return edits
	}
	return append(sqlMode(one), s.collations(one)...)
}

// goneModes are SQL modes that older servers write into dumps. They changed nothing that
// a newer one does otherwise.
var goneModes = []string{"NO_AUTO_CREATE_USER", "NO_FIELD_OPTIONS", "NO_KEY_OPTIONS", "NO_TABLE_OPTIONS", "IGNORE_BAD_TABLE_OPTIONS"}

// sqlMode leaves modes out of sql_mode = '...' that the server does not know any more.
func sqlMode(one statement) []edit {
	for i, t := range one.tokens {
		if t.kind != str || !one.is(i-1, "=") || !one.is(i-2, "sql_mode") && !one.is(i-3, "sql_mode") {
			continue
		}
		modes := strings.Split(t.text, ",")
		kept := slices.DeleteFunc(slices.Clone(modes), func(m string) bool {
			return slices.ContainsFunc(goneModes, func(g string) bool { return strings.EqualFold(strings.TrimSpace(m), g) })
		})
		if len(kept) < len(modes) {
			return []edit{{t.from, t.to, "'" + strings.Join(kept, ",") + "'"}}
		}
	}
	return nil
}

// UserVariable returns what a text sets a user variable to, as written: the last time if it does so
// several times. The variable's name is in small letters.
func UserVariable(text []byte, name string) (value string, set bool) {
	l := lexer{text: string(text)}
	for more := true; more; {
		var one statement
		if one, more = l.statement(); !one.is(0, "set") {
			continue
		}
		for i := 1; i+1 < len(one.tokens); i++ {
			if !one.is(i, "@") || !strings.EqualFold(one.tokens[i+1].text, name) {
				continue
			}
			at := i + 2
			if one.is(at, ":") {
				at++
			}
			if one.is(at, "=") && at+1 < len(one.tokens) {
				value, set = one.tokens[at+1].text, true
			}
		}
	}
	return value, set
}

package failoverdiff

import "strings"

// expressionSettings picks random values for the session variables that can affect generated
// columns and functional indexes. The first element sets time_zone.
func (g *generator) expressionSettings() []string {
	return []string{
		"time_zone = " + pick(g, "DEFAULT", "'+08:00'", "'-09:30'", "'+13:00'"),
		"lc_time_names = " + pick(g, "DEFAULT", "DEFAULT", "'de_DE'", "'es_ES'"),
		"div_precision_increment = " + pick(g, "DEFAULT", "DEFAULT", "0", "9"),
		"default_week_format = " + pick(g, "0", "1", "3", "6"),
	}
}

// otherSettings lists groups of alternative session settings. A session uses at most one setting
// from each group.
var otherSettings = [][]string{
	{"sql_mode = ''", "sql_mode = 'TRADITIONAL'", "sql_mode = 'ANSI'", "sql_mode = 'NO_AUTO_VALUE_ON_ZERO,NO_BACKSLASH_ESCAPES'",
		"sql_mode = 'TIME_TRUNCATE_FRACTIONAL,NO_UNSIGNED_SUBTRACTION'"},
	{"transaction_isolation = 'READ-COMMITTED'", "transaction_isolation = 'READ-UNCOMMITTED'", "transaction_isolation = 'SERIALIZABLE'"},
	{"auto_increment_increment = 3", "auto_increment_increment = 10, auto_increment_offset = 7"},
	{"innodb_ft_enable_stopword = OFF"},
	{"foreign_key_checks = OFF", "sql_auto_is_null = ON", "sql_quote_show_create = OFF"},
	{"max_sort_length = 4", "sort_buffer_size = 1048576", "old_alter_table = ON", "explicit_defaults_for_timestamp = OFF"},
	{"timestamp = 1000000000.25", "group_concat_max_len = 4", "collation_connection = 'utf8mb4_bin'"},
}

// session returns the SET statements with which a session of a scene begins. The first statement
// sets the time zone, and must succeed. A cluster may refuse the remaining statements.
func (g *generator) session(s *Scene) []string {
	app := s.app
	if !s.pinned {
		app = g.expressionSettings()
	}
	first := []string{app[0], "innodb_lock_wait_timeout = 1", "lock_wait_timeout = 10"}
	for _, alternatives := range otherSettings {
		if g.oneIn(2) {
			first = append(first, pick(g, alternatives...))
		}
	}
	if s.overlap && !g.oneIn(4) { // Usually lower the isolation level, because gap locks would serialize the transactions.
		first = append(first, "transaction_isolation = 'READ-COMMITTED'")
	}
	statements := append([]string{strings.Join(first, ", ")}, app[1:]...)
	if g.oneIn(4) {
		statements = append(statements, pick(g, "block_encryption_mode = 'aes-256-ecb'", "NAMES latin1",
			pick(g, "binlog_row_image = MINIMAL", "binlog_row_value_options = PARTIAL_JSON", "binlog_transaction_compression = ON")))
	}
	for i := range statements {
		statements[i] = "SET " + statements[i]
	}
	return statements
}

package statements

import "fmt"

// settings sets one to three session variables, as drivers, frameworks and dumps do. The values
// remain in effect for the session's later scenarios.
func (d *Generator) settings() {
	for range 1 + d.intN(3) {
		d.add("SET " + d.setting())
	}
}

// setting returns a random assignment of a session variable.
func (d *Generator) setting() string {
	switch d.intN(8) {
	case 0, 1:
		return d.expressionSetting()
	case 2:
		return "sql_mode = '" + d.sqlMode() + "'"
	case 3:
		return "NAMES " + d.pick("utf8mb4", "utf8mb4 COLLATE utf8mb4_bin", "latin1", "utf8mb3", "ascii", "binary")
	case 4:
		return "time_zone = " + d.zone()
	case 5:
		return d.pick("collation_connection = utf8mb4_general_ci", "default_collation_for_utf8mb4 = utf8mb4_general_ci", "character_set_results = NULL",
			"collation_database = utf8mb4_unicode_ci", "character_set_client = latin1")
	case 6:
		return d.pick("foreign_key_checks = 0", "foreign_key_checks = 1", "unique_checks = 0", "sql_safe_updates = 1",
			"sql_auto_is_null = 1", "innodb_strict_mode = 0")
	default:
		return d.pick("explicit_defaults_for_timestamp = 0", "SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED",
			"SESSION TRANSACTION ISOLATION LEVEL SERIALIZABLE",
			"auto_increment_increment = 3, auto_increment_offset = 2", "sql_generate_invisible_primary_key = 1", "old_alter_table = 1",
			"group_concat_max_len = 64", "completion_type = CHAIN", "binlog_rows_query_log_events = 1", "sql_big_selects = 0", "max_execution_time = 900",
			"insert_id = 100", "timestamp = 1700000000", "binlog_row_image = NOBLOB", "session_track_gtids = OWN_GTID", "default_table_encryption = 0")
	}
}

// expressionSetting returns an assignment of a session variable that affects the values of
// expressions.
func (d *Generator) expressionSetting() string {
	return d.pick(
		fmt.Sprintf("default_week_format = %d", d.intN(8)), fmt.Sprintf("div_precision_increment = %d", d.intN(31)),
		"lc_time_names = '"+d.pick("de_DE", "zh_CN", "fr_FR", "en_US")+"'", "block_encryption_mode = '"+d.pick("aes-256-ecb", "aes-128-ecb")+"'",
		"time_zone = "+d.zone())
}

func (d *Generator) zone() string {
	return d.pick("'+05:30'", "'-11:00'", "'Europe/Berlin'", "'Asia/Shanghai'", "SYSTEM", "DEFAULT", "'+14:00'")
}

func (d *Generator) sqlMode() string {
	if d.oneIn(4) {
		return ""
	}
	return d.list(",", "ANSI_QUOTES", "NO_AUTO_VALUE_ON_ZERO", "PIPES_AS_CONCAT", "STRICT_TRANS_TABLES", "NO_ZERO_DATE",
		"ALLOW_INVALID_DATES", "HIGH_NOT_PRECEDENCE",
		"NO_UNSIGNED_SUBTRACTION", "REAL_AS_FLOAT", "TIME_TRUNCATE_FRACTIONAL", "PAD_CHAR_TO_FULL_LENGTH", "NO_BACKSLASH_ESCAPES",
		"TRADITIONAL", "IGNORE_SPACE")
}

package inventory

import (
	"encoding/hex"
	"regexp"
	"slices"
	"strings"
)

var (
	// MySQL 8.0.19 stopped showing display widths, except with ZEROFILL.
	displayWidth = regexp.MustCompile(`^(tinyint|smallint|mediumint|int|bigint|year)\(\d+\)( unsigned)?$`)
	// MySQL 8.0.30 renamed utf8 to utf8mb3.
	oldUTF8 = regexp.MustCompile(`\butf8(_|\b)`)
	// expressionSyntax matches the parts of an expression that MySQL 5.7 prints differently:
	// character set introducers, quotes, parentheses and 4-byte characters.
	expressionSyntax = regexp.MustCompile("_[a-z0-9]+\\\\?'|[\\\\'`() ]|[^[:ascii:]]")
)

// normalize hides the differences in how releases print an attribute.
func (r *reader) normalize(attribute, value string) string {
	switch attribute {
	// Treat REPLICA_SIDE_DISABLED (formerly SLAVESIDE_DISABLED) as DISABLED.
	case "status":
		return strings.TrimPrefix(strings.TrimPrefix(value, "SLAVESIDE_"), "REPLICA_SIDE_")
	case "event_definition", "routine_definition", "action_statement":
		// Ignore a trailing semicolon, which a server may store. Also ignore backticks, because
		// 'phxsql import' quotes identifiers that have become reserved words.
		return strings.ReplaceAll(strings.TrimSuffix(value, ";"), "`", "")
	case "update_rule", "delete_rule": // RESTRICT and NO ACTION are synonyms in InnoDB, and the default changed in 8.0
		return strings.Replace(value, "NO ACTION", "RESTRICT", 1)
	case "generation_expression", "partition_expression", "subpartition_expression", "view_definition":
		if strings.HasSuffix(attribute, "partition_expression") { // the expression's quoting depends on the session that defined the table
			value = strings.ReplaceAll(value, `"`, "`")
		}
		if r.Legacy {
			return strings.ReplaceAll(strings.ToLower(expressionSyntax.ReplaceAllString(value, "")), "dayofmonth", "day") // DAYOFMONTH and DAY are synonyms
		}
	}
	if !r.Legacy {
		return value
	}
	switch attribute {
	case "column_type", "dtd_identifier":
		return strings.Replace(displayWidth.ReplaceAllString(value, "$1$2"), "geometrycollection", "geomcollection", 1)
	case "default_character_set_name", "default_collation_name", "table_collation", "collation_name", "character_set_client", "collation_connection":
		return oldUTF8.ReplaceAllString(value, "utf8mb3$1")
	case "sql_mode": // MySQL 5.7 abbreviates the name of one SQL mode in stored programs, and 8.0 removed another mode
		value = strings.ReplaceAll(value, "ALLOW_INVALID_DATES", "INVALID_DATES")
		return strings.Join(slices.DeleteFunc(strings.Split(value, ","), func(mode string) bool { return mode == "NO_AUTO_CREATE_USER" }), ",")
	}
	return value
}

// normalizeRow hides the differences between MySQL releases that involve several attributes of a
// row.
func (r *reader) normalizeRow(row record) record {
	if row["index_type"] == "HASH" { // an index of a MEMORY table; InnoDB has no hash indexes
		row["index_type"], row["collation"] = "BTREE", "A"
	}
	// Ignore the default of a TIMESTAMP column, because information_schema shows it in the time
	// zone of the session that defined the column. The function Rows reads the default with
	// DEFAULT(column) instead.
	if hasTimestampDefault(row) {
		row["column_default"] = "timestamp"
	}
	if !r.Legacy {
		return row
	}
	// Ignore two attributes that MySQL 8.0 added: IS_VISIBLE = 'YES' for an index, and the
	// DEFAULT_GENERATED flag of a column. IS_VISIBLE = 'NO' is still reported.
	if row["is_visible"] == "YES" {
		delete(row, "is_visible")
	}
	row["extra"] = strings.TrimSpace(strings.Replace(row["extra"], "DEFAULT_GENERATED", "", 1))
	// From MySQL 8.0 on, an ENUM or SET with the binary character set is shown without a collation,
	// and with its default in hexadecimal. Convert both to the form that 5.7 shows.
	if members := row["data_type"] == "enum" || row["data_type"] == "set"; members && row["collation_name"] == null {
		row["collation_name"] = "binary"
		if digits, ok := strings.CutPrefix(row["column_default"], "0x"); ok {
			text, _ := hex.DecodeString(digits) // the server's output is valid hexadecimal
			row["column_default"] = string(text)
		}
	}
	// Ignore the list of permitted values of a binary ENUM or SET, because MySQL 5.7 truncates
	// values that are not UTF-8 in that list. The function Rows still compares the stored values.
	if row["collation_name"] == "binary" {
		row["column_type"] = row["data_type"]
	}
	// Ignore the default value that information_schema shows for a binary column. MySQL 5.7
	// truncates the value at the first byte that is not UTF-8, and 8.0 prints it in hexadecimal.
	// The function Rows reads the default with DEFAULT(column) instead.
	if strings.HasSuffix(row["data_type"], "binary") && row["column_default"] != null {
		row["column_default"] = "binary"
	}
	return row
}

// hasTimestampDefault reports whether a column is a TIMESTAMP whose default is a nonzero constant.
func hasTimestampDefault(column record) bool {
	return column["data_type"] == "timestamp" && (strings.HasPrefix(column["column_default"], "19") || strings.HasPrefix(column["column_default"], "20"))
}

package table

import (
	"fmt"
	"strings"
)

// storageSizeVersion is the first version with JSON_STORAGE_SIZE.
const storageSizeVersion = 50722

// jsonTypes57 returns the SQL expression for the type codes of a JSON column on MySQL 5.7, which
// has no JSON_TABLE. The expression looks up each value separately, which takes quadratic time. It
// handles at most 4,096 object members and 4,096 array elements; parseDocument rejects an
// incomplete list of type codes.
//
// To save time, the expression returns no type codes for a document whose text alone gives the
// right types. It assumes this if JSON_STORAGE_SIZE is the same for the stored document and for its
// text. That test can miss a DECIMAL that has the size of a DOUBLE, so a document with a fraction
// always gets type codes if it has up to 2,048 bytes, or if parsing its text would change that
// text, as with 19.90. The test also cannot tell signed from unsigned integers, so integers never
// get a type code.
func jsonTypes57(name string, version int) string {
	parts := []string{typeCode(name, scalarTypes)}
	for _, path := range descendantPaths {
		all := "JSON_EXTRACT(" + name + ", " + path + ")"
		code := typeCode("JSON_EXTRACT("+all+", CONCAT('$[', phxsql_n, ']'))", scalarTypes)
		lookups := "CASE WHEN " + all + " IS NULL THEN ''"
		for bits := 2; bits <= 12; bits += 2 {
			lookups += fmt.Sprintf(" WHEN JSON_LENGTH(%s) <= %d THEN (SELECT GROUP_CONCAT(%s ORDER BY phxsql_n SEPARATOR '') FROM %s)",
				all, 1<<bits, code, sequence(bits))
		}
		parts = append(parts, "LEFT("+lookups+" END, JSON_LENGTH("+all+"))")
	}
	codes := "CONCAT_WS('', " + strings.Join(parts, ", ") + ")"
	if version < storageSizeVersion {
		return codes
	}
	return fmt.Sprintf(
		"IF(JSON_VALID(%[2]s) AND JSON_STORAGE_SIZE(%[1]s) = JSON_STORAGE_SIZE(%[2]s) "+
			"AND (%[2]s NOT REGEXP '[0-9][.][0-9]' OR (LENGTH(%[2]s) > 2048 AND BINARY %[2]s = BINARY CONVERT(CAST(%[2]s AS JSON) USING utf8mb4))), "+
			"'', %[3]s)",
		name, "CONVERT("+name+" USING utf8mb4)", codes)
}

// sequence returns a derived table of the numbers from 0 to 2^bits - 1. The value of bits must be
// even.
func sequence(bits int) string {
	var terms, tables []string
	for shift := 0; shift < bits; shift += 2 {
		terms = append(terms, fmt.Sprintf("(d%[1]d.n << %[1]d)", shift))
		tables = append(tables, fmt.Sprintf("(SELECT 0 n UNION SELECT 1 UNION SELECT 2 UNION SELECT 3) d%d", shift))
	}
	return "(SELECT DISTINCT " + strings.Join(terms, " + ") + " AS phxsql_n FROM " + strings.Join(tables, ", ") + ") phxsql_numbers"
}

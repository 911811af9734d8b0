package tablegen

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// TypedValues are statements that create a helper table with columns of types such as YEAR, BIT and
// BLOB. Generated statements copy values from this table into JSON documents, because no SQL
// literal gives a JSON value one of those types.
var TypedValues = []string{
	"CREATE DATABASE IF NOT EXISTS tablegen",
	`CREATE TABLE tablegen.typed (id INT UNSIGNED PRIMARY KEY, ts TIMESTAMP(3), zero_ts TIMESTAMP, zero DATETIME, invalid DATE, y YEAR, price DECIMAL(20,2),
		f FLOAT, flag BIT(1), bits BIT(64), fixed BINARY(3), tiny TINYBLOB, plain BLOB, medium MEDIUMBLOB, large LONGBLOB)`,
	`INSERT INTO tablegen.typed VALUES (1, '2026-01-02 03:04:05.678', 0, 0, '2026-02-31', 2026, 19.90,
		0.1, 1, 18446744073709551614, x'ff', '', x'00ff', REPEAT(x'fe', 100), 'text')`,
}

var typedColumns = strings.Fields("id ts zero_ts zero invalid y price f flag bits fixed tiny plain medium large")

func jsonType(*rand.Rand) dataType {
	t := dataType{sqlType: "JSON", defaults: "(JSON_ARRAY())", derived: "JSON AS (JSON_EXTRACT(%s, '$[0]'))"}
	t.value = func(r *rand.Rand) string { return "JSON_EXTRACT(JSON_ARRAY(" + jsonValue(r, 3) + "), '$[0]')" }
	for _, pair := range [][2]string{
		{"1.5", "1.5e0"}, {"19.90", "19.9"}, {"1", "CAST(1 AS UNSIGNED)"}, {"DATE'2026-01-02'", "'2026-01-02'"},
		{"x'ff'", "'base64:type15:/w=='"}, {"1.5, 1.5e0", "1.5e0, 1.5"},
	} {
		const document = "JSON_OBJECT('a', JSON_ARRAY(%s))"
		t.similar = append(t.similar, [2]string{fmt.Sprintf(document, pair[0]), fmt.Sprintf(document, pair[1])})
	}
	return t
}

func jsonValue(r *rand.Rand, depth int) string {
	if depth == 0 || oneIn(r, 3) {
		return jsonScalar(r)
	}
	function := pick(r, "JSON_ARRAY", "JSON_OBJECT")
	var arguments []string
	for range r.IntN(5) {
		if function == "JSON_OBJECT" {
			arguments = append(arguments, pick(r, "''", "'a'", "'b'", "'aa'", "'👍'", `'"\\: \0'`, "'$.*'"))
		}
		arguments = append(arguments, jsonValue(r, depth-1))
	}
	return function + "(" + strings.Join(arguments, ", ") + ")"
}

func jsonScalar(r *rand.Rand) string {
	if oneIn(r, 200) {
		return "REPEAT('x', 70000)" // long enough to require the large format of binary JSON
	}
	return pick(r, integer(r), double(r), "CAST("+integer(r)+" AS UNSIGNED)",
		pick(r, "NULL", "TRUE", "FALSE", "''", `'é👍\0\n"\\, ]'`, "'2026-01-02'", "'base64:type15:/w=='"),
		pick(r, "19.90", "-0.5", "0.00", "CAST(5 AS DECIMAL)", digits(r, 25)+"."+digits(r, 20), "1 / 3"),
		pick(r, "DATE'2026-01-02'", "TIME'-838:00:00.5'", "TIMESTAMP'2026-01-02 03:04:05.000006'", "x''", randomBytes(r)),
		"(SELECT CAST("+pick(r, typedColumns...)+" AS JSON) FROM tablegen.typed)")
}

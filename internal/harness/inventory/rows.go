package inventory

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Rows lists the stored values of all tables, in a form that loses no detail:
//
//   - strings as their bytes;
//   - floating-point numbers exactly;
//   - ENUM and SET values both as a number and as text;
//   - JSON documents with the type of each scalar.
//
// Rows also lists the literal default values of string columns as bytes, because information_schema
// does not show them exactly.
func Rows(r *reader) {
	tables := map[string][]record{}
	for _, c := range r.query(`SELECT c.* FROM information_schema.columns c WHERE c.table_schema` + userSchema +
		` AND c.extra NOT LIKE '%VIRTUAL%' ORDER BY c.ordinal_position`) {
		name := c.join("table_schema table_name", ".")
		tables[name] = append(tables[name], c)
	}
	for _, t := range r.query("SELECT table_schema, table_name FROM information_schema.tables WHERE table_type = 'BASE TABLE' AND table_schema" + userSchema) {
		if name := t.join("table_schema table_name", "."); !slices.Contains(r.SkipRows, name) {
			r.facts["rows of "+name] = r.tableRows(quote(t["table_schema"])+"."+quote(t["table_name"]), tables[name])
		}
	}
}

func (r *reader) tableRows(table string, columns []record) string {
	var selected []string
	isJSON := map[int]bool{}
	for _, c := range columns {
		name := quote(c["column_name"])
		switch c["data_type"] {
		case "enum", "set":
			selected = append(selected, "CAST("+name+" + 0 AS UNSIGNED)")
		case "json":
			selected = append(selected, r.jsonTypes(table, name))
			isJSON[len(selected)] = true
		}
		selected = append(selected, name)
		if isString := strings.HasSuffix(c["data_type"], "char") || strings.HasSuffix(c["data_type"], "binary"); (isString &&
			c["column_default"] != null && !strings.Contains(c["extra"], "GENERATED")) || hasTimestampDefault(c) {
			selected = append(selected, "DEFAULT("+name+")")
		}
	}
	for i := range selected {
		selected[i] += fmt.Sprintf(" AS `%d`", i)
	}
	var lines []string
	for _, row := range r.query("SELECT " + strings.Join(selected, ", ") + " FROM " + table) {
		values := make([]string, len(selected))
		for i := range values {
			if values[i] = row[strconv.Itoa(i)]; values[i] == null {
				values[i] = "NULL"
				continue
			}
			if r.Legacy && isJSON[i] {
				values[i] = legacyDocument(values[i])
			}
			values[i] = strconv.Itoa(len(values[i])) + ":" + values[i]
		}
		lines = append(lines, strings.Join(values, " "))
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// jsonTypes returns an SQL expression that yields the types of all scalars in a JSON column. The
// types are needed because a document's text does not distinguish a decimal from a double, or a
// date from a string.
func (r *reader) jsonTypes(table, column string) string {
	paths := map[string]bool{"$": true}
	for _, row := range r.query("SELECT " + column + " AS doc FROM " + table + " WHERE " + column + " IS NOT NULL") {
		addPaths(paths, "$", decode(row["doc"]))
	}
	var types []string
	for _, path := range slices.Sorted(maps.Keys(paths)) {
		if r.Legacy && (strings.Contains(path, `.""`) || strings.Contains(path, `\`)) {
			continue // MySQL 5.7 cannot parse paths with empty or escaped keys; the JSON text is still compared
		}
		types = append(types, fmt.Sprintf("IFNULL(JSON_TYPE(JSON_EXTRACT(%s, _utf8mb4 x'%x')), '')", column, path))
	}
	all := "CONCAT_WS(',', " + strings.Join(types, ", ") + ")"
	// Treat the JSON type UNSIGNED INTEGER as INTEGER. A migration from MySQL 5.7 loses that
	// distinction when it copies the existing rows, which is a documented limitation.
	if r.Legacy {
		return "REPLACE(" + all + ", 'UNSIGNED ', '')"
	}
	return all
}

func decode(text string) (document any) {
	d := json.NewDecoder(strings.NewReader(strings.ReplaceAll(text, "\n", `\n`))) // MySQL 5.7 does not escape newlines in base64 values
	d.UseNumber()
	if d.Decode(&document) != nil {
		return text
	}
	return document
}

func addPaths(paths map[string]bool, path string, value any) {
	switch value := value.(type) {
	case map[string]any:
		for key, member := range value {
			quoted, _ := json.Marshal(key) // marshaling a string cannot fail
			addPaths(paths, path+"."+string(quoted), member)
		}
	case []any:
		for i, element := range value {
			addPaths(paths, fmt.Sprintf("%s[%d]", path, i), element)
		}
	default:
		paths[path] = true
	}
}

// legacyDocument normalizes the numbers in a JSON document, because MySQL 5.7 prints the double 1.0
// as 1.
func legacyDocument(text string) string {
	canonical, _ := json.Marshal(trimFractions(decode(text))) // cannot fail: the value was decoded from JSON
	return string(canonical)
}

func trimFractions(value any) any {
	switch value := value.(type) {
	case map[string]any:
		for key := range value {
			value[key] = trimFractions(value[key])
		}
	case []any:
		for i := range value {
			value[i] = trimFractions(value[i])
		}
	case json.Number:
		return json.Number(strings.TrimSuffix(string(value), ".0"))
	}
	return value
}

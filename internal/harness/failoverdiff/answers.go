package failoverdiff

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Answers holds the query results of one server for the tables of some scenes (test scenarios). The
// order of the lines in a result is not significant.
type Answers map[readKey][]string

type readKey struct{ table, through string }

// These constants name the kinds of results that are not read through an index. They take the place
// of the index name in Difference.Through.
const (
	definition   = "definition"
	printed      = "printed definition" // with the parts that may differ
	tableScan    = "table scan"
	modelColumns = "columns k and v"
)

// autoIncrementOption matches the AUTO_INCREMENT table option. The option is not compared, because
// MySQL does not replicate auto-increment values that were allocated but not used.
var autoIncrementOption = regexp.MustCompile(` AUTO_INCREMENT=\d+`)

// columnCollation matches a column's CHARACTER SET or COLLATE clause in SHOW CREATE TABLE. These
// clauses can differ between servers for the same table: MySQL prints a default collation only if
// the CREATE TABLE statement named it, and the binary log's version of CREATE TABLE ... SELECT
// always names it. The test therefore compares collations through SHOW FULL COLUMNS instead.
var columnCollation = regexp.MustCompile(` (CHARACTER SET|COLLATE) \w+`)

// Read returns the definitions and rows of the scenes' tables, and the results of searches in each
// index. It fails if the server executes a search without using the intended index.
func (p *Plan) Read(ctx context.Context, db *sql.DB, scenes []*Scene) (Answers, error) {
	conn, err := db.Conn(ctx)
	if err != nil {
		return nil, fmt.Errorf("connect: %w", err)
	}
	defer conn.Close()
	r := &reader{ctx: ctx, conn: conn, answers: Answers{}}
	r.query("USE " + p.Schema)
	tables := r.query("SHOW TABLES")
	for _, s := range scenes {
		r.query("SET " + s.app[0])
		for _, t := range tables.rows {
			if strings.HasPrefix(t[0], s.Name+"_") {
				r.table(t[0])
			}
		}
	}
	return r.answers, r.err
}

// reader runs queries on one connection. It keeps the first error; after that, queries return
// nothing.
type reader struct {
	ctx     context.Context
	conn    *sql.Conn
	answers Answers
	err     error
}

func (r *reader) table(name string) {
	columns := "k, v, t.*"
	for _, created := range r.query("SHOW CREATE TABLE " + name).rows {
		r.answers[readKey{name, definition}] = strings.Split(columnCollation.ReplaceAllString(autoIncrementOption.ReplaceAllString(created[1], ""), ""), "\n")
		r.answers[readKey{name, printed}] = []string{created[1]}
		if strings.Contains(created[1], "`j` json") {
			columns += ", JSON_TYPE(j->'$.n')" // Also read the JSON type, which the text of a number does not show.
		}
	}
	for _, column := range r.query("SHOW FULL COLUMNS FROM " + name).rows {
		r.answers[readKey{name, definition}] = append(r.answers[readKey{name, definition}], line(column[:3]))
	}
	scan, tracked := readKey{name, tableScan}, readKey{name, modelColumns}
	for _, row := range r.query("SELECT " + columns + " FROM " + name + " t USE INDEX ()").rows {
		r.answers[tracked] = append(r.answers[tracked], line(row[:2]))
		r.answers[scan] = append(r.answers[scan], line(row[2:]))
	}
	indexes := r.query("SHOW INDEX FROM " + name + " WHERE Seq_in_index = 1")
	for i := range indexes.rows {
		key := indexes.value(i, "Column_name")
		if key == null {
			// Remove the quotes around names, because they depend on sql_quote_show_create in the
			// session that created the index.
			key = strings.NewReplacer(`\'`, "'", "`", "").Replace(indexes.value(i, "Expression"))
		}
		r.index(name, indexes.value(i, "Key_name"), r.predicates(name, indexes.value(i, "Index_type"), key))
	}
}

// predicates returns search conditions that can use an index, given the index's first key part.
func (r *reader) predicates(table, indexType, key string) []string {
	const multiValued = " as unsigned array)"
	var list []string
	switch {
	case indexType == "FULLTEXT":
		terms := words
		if strings.Contains(strings.Join(r.answers[readKey{table, definition}], ""), "ngram") {
			terms = tokens
		}
		for _, w := range terms {
			list = append(list, fmt.Sprintf("MATCH (%s) AGAINST ('%s' IN BOOLEAN MODE)", key, w))
		}
	case indexType == "SPATIAL":
		for _, corner := range []string{"1.5, 1.5", "9, 9"} {
			list = append(list, fmt.Sprintf("MBRContains(ST_MakeEnvelope(POINT(-1, -1), POINT(%s)), %s)", corner, key))
		}
	case strings.HasSuffix(key, multiValued):
		array := strings.TrimSuffix(strings.TrimPrefix(key, "cast("), multiValued)
		for tag := 1; tag <= 3; tag++ {
			list = append(list, fmt.Sprintf("%d MEMBER OF (%s)", tag, array))
		}
	default:
		// Search the index in two ways. Equality lookups detect an index entry that is stored under
		// the wrong key. A range scan detects a missing index entry.
		values := r.query(fmt.Sprintf("SELECT DISTINCT %s AS x, HEX(%[1]s) AS bytes FROM %s USE INDEX () HAVING x IS NOT NULL ORDER BY x, bytes", key, table))
		const lookups = 4
		for i := 0; i < len(values.rows); i += 1 + len(values.rows)/(lookups+1) {
			list = append(list, key+" = "+values.literal(i))
		}
		if len(list) > 0 {
			list = append(list, key+" >= "+values.literal(0), key+" IS NULL")
		}
	}
	return list
}

func (r *reader) index(table, name string, predicates []string) {
	if len(predicates) == 0 {
		return
	}
	var selects []string
	for i, p := range predicates {
		selects = append(selects, fmt.Sprintf("SELECT %d, k, v FROM %s FORCE INDEX (`%s`) WHERE %s", i, table, name, p))
	}
	// unused reports whether the query plan ignores the index. It returns false if the plan names
	// no table, because EXPLAIN omits the table when a lookup in a unique index finds no row.
	//
	// The optimizer uses an index on a string function only if collation_connection is the same as
	// when the index was created. The loop below therefore tries collations until the index is
	// used.
	unused := func() bool {
		plan := r.query("EXPLAIN FORMAT = TRADITIONAL " + selects[0])
		return r.err == nil && plan.value(0, "key") != name && plan.value(0, "table") != null
	}
	for others := []string{"latin1_swedish_ci", "utf8mb4_bin", "utf8mb4_general_ci", "utf8mb4_0900_ai_ci"}; unused(); others = others[1:] {
		if len(others) == 0 {
			r.err = fmt.Errorf("search index %s: it is not used by %s", name, selects[0])
			return
		}
		r.query("SET collation_connection = " + others[0])
	}
	q := readKey{table, "index " + name}
	for _, row := range r.query(strings.Join(selects, " UNION ALL ")).rows {
		r.answers[q] = append(r.answers[q], predicates[row[0][0]-'0']+": "+line(row[1:]))
	}
}

// line joins the values of a row into one line, and abbreviates long values.
func line(row []string) string {
	const longest = 48
	for i, v := range row {
		if len(v) > longest {
			row[i] = fmt.Sprintf("%d bytes %.8x", len(v), sha256.Sum256([]byte(v)))
		}
	}
	return strings.Join(row, "|")
}

const null = "NULL"

type result struct {
	columns []*sql.ColumnType
	rows    [][]string
}

func (r result) value(row int, column string) string {
	return r.rows[row][slices.IndexFunc(r.columns, func(c *sql.ColumnType) bool { return c.Name() == column })]
}

// literal returns the first value of a row as an SQL literal of the column's type. MySQL uses a
// functional index only if the compared value has the matching type.
func (r result) literal(row int) string {
	if t := r.columns[0].DatabaseTypeName(); strings.HasSuffix(t, "INT") || t == "DECIMAL" {
		return r.rows[row][0]
	}
	return "'" + r.rows[row][0] + "'"
}

func (r *reader) query(text string) result {
	if r.err != nil {
		return result{}
	}
	res, err := fetch(r.ctx, r.conn, text)
	if err != nil {
		r.err = fmt.Errorf("execute %.300q: %w", text, err)
		return result{}
	}
	return res
}

func fetch(ctx context.Context, conn *sql.Conn, text string) (res result, err error) {
	rows, err := conn.QueryContext(ctx, text)
	if err != nil {
		return res, err
	}
	defer rows.Close()
	if res.columns, err = rows.ColumnTypes(); err != nil {
		return res, err
	}
	values, targets := make([]sql.NullString, len(res.columns)), make([]any, len(res.columns))
	for i := range values {
		targets[i] = &values[i]
	}
	for rows.Next() {
		if err := rows.Scan(targets...); err != nil {
			return res, err
		}
		row := make([]string, len(values))
		for i, v := range values {
			row[i] = v.String
			if !v.Valid {
				row[i] = null
			}
		}
		res.rows = append(res.rows, row)
	}
	return res, rows.Err()
}

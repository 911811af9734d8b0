package consistency

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/mysql/diagnostics"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// indexRule is the value of Chunk.Rule for chunks that compare the secondary index entries of a
// range of rows. SQL cannot read the entries of a functional index. Each member therefore computes
// the key of each row, looks the key up in the index, and reports which rows it has found. Even on
// a healthy server, a lookup can miss a row, because a key such as DATE(ts) depends on the time
// zone of the session that wrote the row. A member therefore need not find every row, but must find
// the same rows as the master.
//
// The first chunk of a table also compares FULLTEXT parsers, the defaults of TIMESTAMP columns, and
// the stopword configuration; see layout.details.
//
// The tokens of a FULLTEXT index cannot be compared. A full-text search does not use the snapshot,
// and a server tokenizes recent rows again after a restart or a clone. The check instead compares
// the inputs that determine the tokens: the rows, the parser, and the stopword configuration that
// InnoDB stored when it created the index.
const indexRule = "indexes/1"

// IndexSum is one member's result for the indexes of a chunk.
type IndexSum struct {
	// Searched is a checksum of the index names and the keys that were looked up. Found is a
	// checksum of the results of those lookups. Two members' Found values are compared only if
	// their Searched values are equal. Without this rule, a differing row could be mistaken for a
	// differing index. A row can be repaired, but a differing index causes a rebuild.
	Searched uint64 `json:"searched,string"`
	Found    uint64 `json:"found,string"`
	// Omitted names an index that could not be searched, with the reason.
	Omitted string `json:"omitted,omitempty"`
}

// errUnsearchable means that an index cannot be checked, because a search would scan the table for
// each key or would have no defined result.
var errUnsearchable = errors.New("the server cannot search it for the keys of the rows")

// search describes the lookups in one index: the keys that were looked up, and the rows that were
// found. The format of the two strings is arbitrary, but must be the same on all members with
// correct data.
type search struct{ keys, found string }

// prober looks up the rows of one chunk in the table's secondary indexes.
type prober struct {
	table.Definition
	s      Session
	filter table.Filter
	whole  bool // the chunk is the whole table
	// clustered is the key that InnoDB appends to secondary indexes; empty if the table has none.
	clustered  []string
	partitions int
	zone       string // the server's default time zone
}

// sumIndexes computes the checksums of a chunk with indexRule: a checksum for the whole chunk, and
// a checksum for each index.
func sumIndexes(ctx context.Context, s *reader, p Chunk) (Sum, []Named, error) {
	e, sum, err := s.extent(ctx, p)
	if err != nil || sum.Unknown != "" {
		return sum, nil, err
	}
	if sum.Missing { // do not report the missing table here, because the chunk for the table's rows reports it
		return Sum{}, nil, nil
	}
	names := map[string]uint64{}
	sum, err = (&prober{Definition: e.Definition, s: s, filter: e.filter, whole: p.After == nil && p.Through == nil}).sum(ctx, p.After == nil, names)
	if refused, ok := errors.AsType[*mysql.MySQLError](err); ok {
		return unknownSum(refused), nil, nil
	}
	return sum, sortedNames(names), err
}

// sum looks up the chunk's rows in all indexes, and stores each index's checksum in the given map.
func (p *prober) sum(ctx context.Context, first bool, names map[string]uint64) (sum Sum, err error) {
	l, err := readLayout(ctx, p.s, p.Definition)
	if err == nil {
		err = p.describe(ctx)
	}
	if err == nil && first && l.fullText {
		var stopwords table.Stopwords
		l.details["stopwords"] = ""
		if stopwords, err = table.ReadStopwords(ctx, p.s, p.Name); err == nil {
			l.details["stopwords"] = stopwords.String()
		}
	}
	if errors.Is(err, table.ErrNoStopwords) {
		sum.Indexes.Omitted, err = err.Error(), nil
	}
	if err != nil {
		return sum, err
	}
	add := func(name string, r search) {
		names[name] += Line{Name: name, Text: r.found}.sum()
		sum.Indexes.Searched += Line{Name: name, Text: r.keys}.sum()
		sum.Indexes.Found += Line{Name: name, Text: r.found}.sum()
	}
	for name, text := range l.details {
		if first {
			add(name, search{found: text})
		}
	}
	for _, x := range l.indexes {
		r, err := p.search(ctx, x)
		if errors.Is(err, errUnsearchable) {
			sum.Indexes.Omitted = fmt.Sprintf("index %s: %v", x.name, errUnsearchable)
			continue
		} else if err != nil {
			return sum, err
		}
		add("index "+x.name, r)
	}
	sum.Indexes.Searched += Line{Text: sum.Indexes.Omitted}.sum()
	return sum, nil
}

func (p *prober) describe(ctx context.Context) error {
	args := []any{p.Name.Schema, p.Name.Name}
	names, err := table.Values[string](ctx, p.s, `SELECT column_name FROM information_schema.columns
		WHERE table_schema = ? AND table_name = ? AND column_key = 'PRI' ORDER BY ordinal_position`, args...)
	if err != nil {
		return err
	}
	for _, name := range names {
		p.clustered = append(p.clustered, sqltext.Name(name))
	}
	return table.Each(ctx, p.s, "SELECT COUNT(*), @@GLOBAL.time_zone FROM information_schema.partitions WHERE table_schema = ? AND table_name = ?",
		args, func(rows *sql.Rows) error { return rows.Scan(&p.partitions, &p.zone) })
}

// search looks up the chunk's rows in one index. If the keys could depend on the time zone, they
// are computed twice: in UTC, and in the server's default zone. The default zone matters because a
// replica falls back to that zone if the binary log specifies no zone.
func (p *prober) search(ctx context.Context, x index) (search, error) {
	if x.spatial || slices.ContainsFunc(x.parts, func(k indexPart) bool { return k.multi }) {
		return p.lookUp(ctx, x)
	}
	hints := []string{useInvisible}
	if slices.ContainsFunc(x.parts, indexPart.computed) && p.zone != "+00:00" && p.zone != "UTC" && p.zoned() {
		hints = append(hints, useInvisible+" SET_VAR(time_zone = "+sqltext.Text(p.zone)+")")
	}
	var all search
	for _, hint := range hints {
		r, err := p.probe(ctx, x, hint, p.clustered)
		// If the lookup by index key and clustered key is not possible, retry with the index key
		// alone. The optimizer normally treats the clustered key as a suffix of each secondary
		// index, but not if the index would become too long.
		if errors.Is(err, errUnsearchable) && len(p.clustered) > 0 {
			r, err = p.probe(ctx, x, hint, nil)
		}
		if err != nil {
			return search{}, err
		}
		all.keys, all.found = all.keys+r.keys+";", all.found+r.found+";"
	}
	return all, nil
}

const useInvisible = "SET_VAR(optimizer_switch = 'use_invisible_indexes=on')"

// partitionsPerRow limits the average number of partitions that are searched per row. Each index
// lookup visits every partition. If a table has more partitions than this limit, only a sample of
// its rows is looked up.
const partitionsPerRow = 8

// probe looks up each row of the chunk in a B-tree index. A lookup succeeds only if the row that it
// finds also has the same values in the given identity columns. If the table has no clustered key,
// probe instead counts the matching rows for each distinct key.
//
// The key in an index entry can differ from the key that this session computes for the row, for
// example if the row was written in another time zone. InnoDB skips such an entry only if its row
// has changed since the snapshot. Members have applied different changes since then, so they skip
// different entries. The result must therefore not depend on these entries.
func (p *prober) probe(ctx context.Context, x index, hint string, identity []string) (r search, err error) {
	var selected, hashed, matches, grouped, groups []string
	filter := p.filter
	parts := len(x.parts)
	counts := len(p.clustered) == 0 && p.whole
	column := func(value, operator string) (alias string) {
		alias = fmt.Sprintf("phxsql_%d", len(selected))
		selected = append(selected, value+" AS "+alias)
		hashed = append(hashed, "CRC32("+value+")")
		matches = append(matches, value+operator+"k."+alias)
		return alias
	}
	for _, k := range x.parts {
		operator := " <=> "
		if k.functional() || x.unique { // skip NULL keys: a functional index cannot be searched for NULL, and NULL identifies no row in a unique index
			operator, filter.Where = " = ", filter.Where+" AND "+k.value+" IS NOT NULL"
		}
		alias := column(k.value, operator)
		if k.functional() { // also compare with <=>, which the server evaluates for each row
			matches = append(matches, k.value+" <=> k."+alias)
		}
		if k.prefix > 0 { // group by prefix; otherwise, the search for each value would read all values with the same prefix
			grouped, groups = append(grouped, "MIN("+alias+") AS "+alias), append(groups, fmt.Sprintf("LEFT(%s, %d)", alias, k.prefix))
		} else {
			grouped, groups = append(grouped, alias), append(groups, alias)
		}
	}
	for _, name := range identity {
		column(name, " = ")
		if !x.unique && !slices.ContainsFunc(x.parts, func(k indexPart) bool { return k.value == name }) {
			parts++
		}
	}
	// Without a clustered key, the query counts the rows that have each index key. Restrict the
	// count to rows that are identical to one chosen row with that key. Matching on a virtual
	// column alone is unreliable, because the server reads its value from the index instead of
	// recomputing it.
	if counts && p.zoned() && slices.ContainsFunc(x.parts, func(k indexPart) bool { return k.column.Virtual }) {
		alias := column(p.RowChecksum(table.ChecksumCRC32), " = ")
		grouped = append(grouped, "MIN("+alias+") AS "+alias)
	}
	// LIMIT prevents the optimizer from merging the derived table into the outer query.
	keys := p.Select(strings.Join(selected, ", ")+", CRC32(CONCAT_WS(',', "+strings.Join(hashed, ", ")+")) AS h", filter) + " LIMIT 9223372036854775807"
	from := p.through(x) + strings.Join(matches, " AND ")
	found := "COALESCE((SELECT 1" + from + " LIMIT 1), 0)"
	if counts {
		keys = "SELECT " + strings.Join(grouped, ", ") + ", SUM(h) AS h FROM (" + keys + ") r GROUP BY " + strings.Join(groups, ", ")
		found = "(SELECT COUNT(*)" + from + ")"
	}
	query := fmt.Sprintf("SELECT /*+ %s */ COUNT(*), COALESCE(SUM(h), 0), COALESCE(SUM(IF(h %% %d = 0, (h + 1) * %s, 0)), 0) FROM (%s) k",
		hint, max(1, (p.partitions+partitionsPerRow-1)/partitionsPerRow), found, keys)
	if err := p.requirePlan(ctx, query, filter.Args, x, parts); err != nil {
		return r, err
	}
	var rows string
	err = table.Each(ctx, p.s, query, filter.Args, func(row *sql.Rows) error { return row.Scan(&rows, &r.keys, &r.found) })
	r.keys += " " + rows
	return r, err
}

// zoned reports whether the table has a TIMESTAMP column, so that its expressions can depend on the
// time zone.
func (p *prober) zoned() bool { return slices.ContainsFunc(p.Columns, isTimestamp) }

func isTimestamp(c table.Column) bool { return c.DataType == "timestamp" }

// searchedAlias is the table alias in the queries that search an index.
const searchedAlias = "phxsql_searched"

// through returns the SQL text "FROM ... WHERE", in which the FROM clause forces the use of the
// given index. The caller appends the condition.
func (p *prober) through(x index) string {
	return " FROM " + p.Name.Quoted() + " " + searchedAlias + " FORCE INDEX (" + sqltext.Name(x.name) + ") WHERE "
}

// requirePlan runs EXPLAIN on a query, and returns errUnsearchable unless every lookup uses the
// index x. If the parameter parts is positive, every lookup must also either have the join type
// eq_ref, or have the join type ref and use at least that many key parts.
func (p *prober) requirePlan(ctx context.Context, query string, args []any, x index, parts int) error {
	plan, err := table.Records[map[string]string](ctx, p.s, diagnostics.ExplainAsTable+query, args...)
	for _, step := range plan {
		lookup := step["type"] == "eq_ref" || (step["type"] == "ref" && strings.Count(step["ref"], ",")+1 >= parts)
		if step["table"] == searchedAlias && (step["key"] != x.name || (!lookup && (parts > 0 || step["type"] != "range"))) {
			return errUnsearchable
		}
	}
	return err
}

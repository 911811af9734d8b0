package consistency

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// The server uses a SPATIAL or multi-valued index only to look up constant values, so each key
// needs its own query. The following limits bound the number of lookups per chunk. If a chunk has
// more keys, only a sample is looked up.
const (
	maxLookups     = 1000
	maxLookupBytes = 4 << 20
	// lookupsPerStatement and lookupBytes limit the number of lookups in one statement, and their
	// total size.
	lookupsPerStatement, lookupBytes = 50, 256 << 10
)

// keySample is a sample of a chunk's index keys. Each key is stored as a search condition, together
// with the number of matching rows. The conditions with the smallest hashes are selected, so the
// sample does not depend on the order of the rows.
type keySample struct {
	rows  map[string]int
	limit uint64 // conditions with a larger hash are left out of the sample
	bytes int
}

func (s *keySample) add(condition string) {
	if len(condition) > maxLookupBytes/4 || (Line{Text: condition}).sum() > s.limit {
		return
	}
	if s.rows[condition]++; s.rows[condition] == 1 {
		s.bytes += len(condition)
	}
	for len(s.rows) > maxLookups || s.bytes > maxLookupBytes {
		s.limit /= 2
		for c := range s.rows {
			if (Line{Text: c}).sum() > s.limit {
				delete(s.rows, c)
				s.bytes -= len(c)
			}
		}
	}
}

// lookUp checks a SPATIAL or multi-valued index. If n rows of the chunk have a given key, a lookup
// of that key must return n rows. Each lookup stops after n rows, which keeps the cost linear.
func (p *prober) lookUp(ctx context.Context, x index) (search, error) {
	sample, err := p.sample(ctx, x)
	if err != nil {
		return search{}, err
	}
	var keys, found uint64
	for conditions := slices.Sorted(maps.Keys(sample.rows)); len(conditions) > 0; {
		var counts []string
		for size := 0; len(counts) < min(len(conditions), lookupsPerStatement) && size < lookupBytes; {
			c := conditions[len(counts)]
			counts = append(counts, fmt.Sprintf("(SELECT COUNT(*) FROM (SELECT 1%s%s LIMIT %d) x)", p.through(x), c, sample.rows[c]))
			keys, size = keys+Line{Name: c, Text: strconv.Itoa(sample.rows[c])}.sum(), size+len(c)
		}
		query := "SELECT /*+ " + useInvisible + " */ CONCAT_WS(',', " + strings.Join(counts, ", ") + ")"
		if err := p.requirePlan(ctx, query, nil, x, 0); err != nil {
			return search{}, err
		}
		var rows string
		if err := table.Each(ctx, p.s, query, nil, func(row *sql.Rows) error { return row.Scan(&rows) }); err != nil {
			return search{}, err
		}
		found += Line{Name: conditions[0], Text: rows}.sum()
		conditions = conditions[len(counts):]
	}
	return search{strconv.FormatUint(keys, 10), strconv.FormatUint(found, 10)}, nil
}

// sample reads a sample of the index keys of the chunk's rows. Each key includes the key parts up
// to and including the SPATIAL or multi-valued part.
func (p *prober) sample(ctx context.Context, x index) (*keySample, error) {
	sample := &keySample{rows: map[string]int{}, limit: math.MaxUint64}
	last := max(0, slices.IndexFunc(x.parts, func(k indexPart) bool { return k.multi }))
	leading := table.Definition{Name: p.Name, Version: p.Version}
	filter := p.filter
	value := x.parts[last].value
	for _, k := range x.parts[:last] {
		if k.functional() {
			return nil, errUnsearchable
		}
		k.column.Virtual = false // clear the flag, because Read would omit a virtual column
		leading.Columns = append(leading.Columns, k.column)
	}
	// Skip an index on a TIMESTAMP expression if the table has neither a primary key nor a unique
	// key that InnoDB uses in its place. In that case, MySQL 9.7 stops an index search at the first
	// index entry that was written in another time zone.
	if len(p.clustered) == 0 && slices.ContainsFunc(p.Columns,
		func(c table.Column) bool { return isTimestamp(c) && strings.Contains(value, sqltext.Name(c.Name)) }) {
		return nil, errUnsearchable
	}
	if x.spatial {
		filter.Where += " AND NOT ST_IsEmpty(" + value + ")"
	}
	err := leading.Read(ctx, p.s, filter, func(row table.Row) error {
		if x.spatial {
			sample.add(fmt.Sprintf("MBRIntersects(%s, x'%x')", value, row[0]))
			return nil
		}
		var prefix string
		for i, c := range leading.Columns {
			prefix += x.parts[i].value + " <=> " + c.Literal(row[i]) + " AND "
		}
		for _, element := range elements(row[last]) {
			sample.add(fmt.Sprintf("%sJSON_CONTAINS(%s, _utf8mb4 x'%x')", prefix, value, element))
		}
		return nil
	}, value)
	return sample, err
}

// elements returns the distinct values that a multi-valued index holds for a JSON document.
func elements(document []byte) (values []string) {
	var list []json.RawMessage
	if json.Unmarshal(document, &list) != nil && json.Valid(document) {
		list = []json.RawMessage{document}
	}
	for _, v := range list {
		if string(v) != "null" {
			values = append(values, string(v))
		}
	}
	slices.Sort(values)
	return slices.Compact(values)
}

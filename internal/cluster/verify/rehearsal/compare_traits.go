package rehearsal

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/proxy/placement"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/builtin"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// queryTraits is what the text of a query, or of the views below it, shows about its result.
type queryTraits struct {
	unsafe       string   // why it must be neither run nor explained
	undetermined string   // why its result can depend on the plan
	varies       bool     // a view may read the state of the server or the session
	picks        bool     // it returns one of several values that compare as equal
	usesOrder    bool     // an aggregate or window function sees the order of rows
	stopsEarly   bool     // it may stop reading at some row
	groups       bool     // it has GROUP BY
	readsBytes   bool     // it calls a function that tells such values apart
	sumsBytes    bool     // it calls one inside an aggregate function, which reads all rows
	adds         bool     // it has SUM or AVG
	names        []string // its words and identifiers, in lowercase
}

// byteCalls are the functions whose results can differ for strings that are equal in their collation, by more than
// foldValues removes.
var byteCalls = strings.Fields("hex length char_length character_length octet_length bit_length ascii ord crc32 md5 sha sha1 sha2 to_base64")

var deviationCalls = strings.Fields("std stddev stddev_pop stddev_samp var_pop var_samp variance")

// ownTraits examines the tokens of a query, or of a view's definition.
func ownTraits(tokens sqltext.Tokens, view bool) (t queryTraits) {
	depth, aggregateEnd := 0, 0
	layered := view // an aggregate function may read values that another one, or DISTINCT, has chosen
	for i, token := range tokens {
		call, traits := tokens.Is(i+1, "("), builtin.Lookup(token.Text, builtin.Newest)
		if call && token.Is("sum", "avg", "count", "min", "max") && i >= aggregateEnd {
			aggregateEnd = tokens.SkipParentheses(i + 1)
		}
		layered = layered || token.Is("over") || (token.Is("select") && depth > 0)
		switch {
		case token.Is("("):
			depth++
		case token.Is(")"):
			depth--
		case token.Is("limit") && (depth > 0 || view):
			t.undetermined = whyInnerLimit
		case call && traits.Has(builtin.Ordered), token.Is("rows") && depth > 0:
			t.usesOrder = true
		case call && token.Is(deviationCalls...):
			t.undetermined = whyFloatSum
		case call && token.Is("against"):
			t.undetermined = whyFullText
		case call && token.Is("sum", "avg"):
			t.adds, t.picks = true, true
		case call && token.Is(byteCalls...), token.Is("binary"):
			t.sumsBytes = t.sumsBytes || i < aggregateEnd
			t.readsBytes = t.readsBytes || i >= aggregateEnd
		case token.Is("group"):
			t.picks, t.groups = true, true
		case token.Is("distinct", "distinctrow", "min", "max", "count", "bit_and", "bit_or", "bit_xor", "union", "intersect", "except"):
			t.picks = true
		}
		t.stopsEarly = t.stopsEarly || token.Is("limit", "distinct", "distinctrow") || (token.Is("select") && depth > 0)
		if token.IsName() {
			t.names = append(t.names, strings.ToLower(token.Value()))
		}
	}
	t.readsBytes = t.readsBytes || (t.sumsBytes && layered)
	slices.Sort(t.names)
	t.names = slices.Compact(t.names)
	return t
}

// namedSources describes the baseline's views, and its tables that have no snapshots.
type namedSources struct {
	byName  map[string]map[string]queryTraits // by name and database, in lowercase
	changes uint64                            // the count of viewChanges when byName was read
}

// These status variables count the DDL that can change the outcome of a query without an error. The server itself
// refuses to read a table that was created or rebuilt after the snapshot.
var (
	viewChanges  = []string{"Com_create_view", "Com_drop_view", "Com_rename_table"}
	tableChanges = append([]string{"Com_alter_table", "Com_create_index", "Com_drop_index"}, viewChanges...)
)

// maxSourceNames limits the names in namedSources. A server with more cannot be the baseline.
const maxSourceNames = 2_000_000

func (n *namedSources) refresh(s *sideSession) error {
	changes, err := s.count(viewChanges...)
	if err != nil || (n.byName != nil && changes == n.changes) {
		return err
	}
	const own = "table_schema NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema')"
	byName, size := map[string]map[string]queryTraits{}, 0
	add := func(schema, name string, t queryTraits) {
		if size += 1 + len(t.names); size > maxSourceNames {
			return
		}
		schema, name = strings.ToLower(schema), strings.ToLower(name)
		if byName[name] == nil {
			byName[name] = map[string]queryTraits{}
		}
		byName[name][schema] = byName[name][schema].with(t)
	}
	err = s.inspect("SELECT table_schema, table_name, view_definition FROM information_schema.views WHERE "+own, func(row []string) {
		add(row[0], row[1], viewTraits(row[2]))
	})
	if err != nil {
		return err
	}
	err = s.inspect("SELECT table_schema, table_name FROM information_schema.tables WHERE engine <> 'InnoDB' AND "+own, func(row []string) {
		add(row[0], row[1], queryTraits{unsafe: whyEngine})
	})
	if err != nil {
		return err
	}
	if size > maxSourceNames {
		return fmt.Errorf("read the views of the baseline: they have more than %d names", maxSourceNames)
	}
	n.byName, n.changes = byName, changes
	return nil
}

func viewTraits(definition string) queryTraits {
	t := ownTraits(sqltext.Tokenize(definition, sqltext.Mode{}), true)
	mode := sqltext.Mode{Version: builtin.Newest} // the server quotes the names of stored functions
	_, why := statement.ReadOf(definition, mode)
	t.varies = why != "" && why != placement.NoTable
	if use, _ := useOf(definition, mode, ""); definition == "" || (t.varies && use == proxy.Prepare) {
		t.unsafe = whyView
	}
	return t
}

func (t queryTraits) with(other queryTraits) queryTraits {
	return queryTraits{
		unsafe: cmp.Or(t.unsafe, other.unsafe), undetermined: cmp.Or(t.undetermined, other.undetermined), varies: t.varies || other.varies,
		picks: t.picks || other.picks, groups: t.groups || other.groups, usesOrder: t.usesOrder || other.usesOrder,
		readsBytes: t.readsBytes || other.readsBytes || (t.sumsBytes && other.picks), sumsBytes: t.sumsBytes,
		stopsEarly: t.stopsEarly || other.stopsEarly, adds: t.adds || other.adds, names: append(t.names, other.names...),
	}
}

// traitsOf returns the traits of a query together with those of everything that it may name.
func (n *namedSources) traitsOf(defaultSchema string, tokens sqltext.Tokens) queryTraits {
	t := ownTraits(tokens, false)
	seen := map[[2]string]bool{}
	for i := 0; i < len(t.names); i++ {
		for schema, source := range n.byName[t.names[i]] {
			key := [2]string{schema, t.names[i]}
			if !seen[key] && (strings.EqualFold(schema, defaultSchema) || slices.Contains(t.names, schema)) {
				seen[key] = true
				t = t.with(source)
			}
		}
	}
	return t
}

// keyOfOnlyTable returns the columns of the primary key, in lowercase, if a query reads nothing but one table.
func (s *sideSession) keyOfOnlyTable(defaultSchema string, tokens sqltext.Tokens) (key []string, err error) {
	query := syntax.Parse(tokens)
	if query.Unknown || len(query.Blocks) != 1 || query.Blocks[0].Joined != 1 || len(query.Tables) != 1 {
		return nil, nil
	}
	schema, name := query.Tables[0].Schema, query.Tables[0].Name.Name
	err = s.inspect(fmt.Sprintf("SELECT LOWER(column_name) FROM information_schema.statistics WHERE index_name = 'PRIMARY' "+
		"AND table_schema = CONVERT(X'%X' USING utf8mb4) AND table_name = CONVERT(X'%X' USING utf8mb4)", cmp.Or(schema, defaultSchema), name),
		func(row []string) { key = append(key, row[0]) })
	return key, err
}

// ordersByKey reports whether each function that sees the order of rows sorts them by all columns of a key.
func ordersByKey(tokens sqltext.Tokens, key []string) bool {
	for i, token := range tokens {
		traits := builtin.Lookup(token.Text, builtin.Newest)
		cannotSort := traits.Has(builtin.Ordered) && !traits.Has(builtin.Window) && !token.Is("group_concat")
		if cannotSort || tokens.Match(i, "group_concat", "(", "distinct") {
			return false
		}
		if !token.Is("group_concat", "over") {
			continue
		}
		inner := tokens[:tokens.SkipParentheses(i+1)].From(i + 2)
		order := inner.Find(0, "order")
		if order < 0 || !tokens.Is(i+1, "(") {
			return false
		}
		missing := slices.Clone(key)
		for _, item := range inner.From(order + 2).Split(",") {
			_, column, next := item.QualifiedName(0)
			if next >= len(item) || item.Is(next, ")", "asc", "desc", "separator", "rows", "range") {
				missing = slices.DeleteFunc(missing, func(k string) bool { return strings.EqualFold(k, column) })
			}
		}
		if len(missing) > 0 {
			return false
		}
	}
	return len(key) > 0
}

// hasFloatColumn reports whether the names include a table and one of its floating-point columns.
func (s *sideSession) hasFloatColumn(names []string) (bool, error) {
	columns, err := s.columnTypes(names)
	for _, types := range columns {
		if slices.Contains(types, "float") || slices.Contains(types, "double") {
			return true, err
		}
	}
	return false, err
}

// columnTypes returns the data types of the columns that the names include together with their tables.
func (s *sideSession) columnTypes(names []string) (map[string][]string, error) {
	list := make([]string, len(names))
	for i, name := range names {
		list[i] = fmt.Sprintf("'%X'", name)
	}
	in := " IN (" + strings.Join(list, ", ") + ")"
	types := map[string][]string{}
	err := s.inspect("SELECT LOWER(column_name), data_type FROM information_schema.columns "+
		"WHERE HEX(LOWER(table_name))"+in+" AND HEX(LOWER(column_name))"+in, func(row []string) { types[row[0]] = append(types[row[0]], row[1]) })
	return types, err
}

// inspect runs a query outside the session. It passes each row to a function, with NULL as an empty string.
func (s *sideSession) inspect(query string, each func(row []string)) error {
	const limit = 6 * responseLimit // MySQL 5.7 opens a file for each table
	ctx, cancel := context.WithTimeout(s.ctx, limit)
	defer cancel()
	rows, err := s.Monitor.QueryContext(ctx, query)
	if err != nil {
		return fmt.Errorf("inspect the %s: %w", s.name, err)
	}
	defer rows.Close()
	columns, err := rows.Columns()
	values, targets := make([]sql.NullString, len(columns)), make([]any, len(columns))
	for i := range values {
		targets[i] = &values[i]
	}
	for err == nil && rows.Next() {
		err = rows.Scan(targets...)
		row := make([]string, len(values))
		for i, v := range values {
			row[i] = v.String
		}
		each(row)
	}
	if err := cmp.Or(err, rows.Err()); err != nil {
		return fmt.Errorf("inspect the %s: %w", s.name, err)
	}
	return nil
}

func parseCount(text string) uint64 {
	n, _ := strconv.ParseUint(text, 10, 64)
	return n
}

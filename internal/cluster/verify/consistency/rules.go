package consistency

import (
	"cmp"
	"context"
	"crypto/sha256"
	"database/sql"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// noKey is a fake key column name for chunks that compare accounts or object definitions instead of
// rows (see Chunk.Rule). It is part of the log format.
const noKey = "(rule)"

// Limits for the chunks that compare accounts or object definitions; see Chunk.Rule.
const (
	maxNamesBytes = 512 << 10 // total size of the object names in a result; further differences are reported without names
	nameOverhead  = 50        // encoded size of a Named value, excluding its name
	maxShownNames = 5         // names shown to the user
)

// source defines which rows and columns of a system table, such as mysql.user, are compared between
// members. The field rule gives this selection a name, such as "accounts/1". The master sends only
// the name, and a member that does not know the name reports an unknown checksum. Any change to the
// selected rows or columns therefore requires a new name.
type source struct {
	Table
	rule    string
	columns string
	where   func(ctx context.Context, s Session) (string, error) // row filter; nil selects all
	// advisory means that a difference is only reported, and no member is considered wrong.
	advisory bool
	kind     string // the kind of object that the rows describe; see objectLine
	optional bool   // some versions of MySQL lack the table

	// The sources in changedSources have these fields too.
	subject        ddl.Kind // the kind of subject that the rows describe
	schemas, names []string // the columns that a Scope applies to
}

// schemaOf returns a row filter that excludes the rows in which the given column names a system
// schema.
func schemaOf(column string) func(context.Context, Session) (string, error) {
	return func(context.Context, Session) (string, error) {
		return "t." + sqltext.Name(column) + " NOT IN (" + systemSchemas + ")", nil
	}
}

// global reports whether the source's objects belong to no schema, and are not accounts.
func (src source) global() bool { return src.subject == ddl.Global }

// sources returns all sources, in the order in which they are compared.
func sources() []source {
	return slices.Concat(grantTables, nonASCIIGrants(), objects, []source{histograms})
}

func sourceOf(p Chunk) (source, bool) {
	all := append(sources(), changedSources...)
	i := slices.IndexFunc(all, func(s source) bool { return s.rule == p.Rule && s.Table == p.Table })
	if i < 0 {
		return source{}, false
	}
	return all[i], true
}

// RuleChunks returns the chunks (units of comparison) that cover accounts, grants and object
// definitions instead of table rows. Only members that run the same MySQL version as this server
// compare them.
func RuleChunks(ctx context.Context, s Session) ([]Chunk, error) {
	version, err := serverVersion(ctx, s)
	if err != nil {
		return nil, err
	}
	var chunks []Chunk
	for _, src := range sources() {
		chunks = append(chunks, Chunk{Table: src.Table, Range: table.Range{Key: []string{noKey}}, Rule: src.rule, Engine: version})
	}
	return chunks, nil
}

func serverVersion(ctx context.Context, s Session) (version string, err error) {
	if err := queryValue(ctx, s, &version, "SELECT VERSION()"); err != nil {
		return "", fmt.Errorf("read the server's version: %w", err)
	}
	return version, nil
}

// Advisory reports whether a difference in the chunk is only reported, with no member considered
// wrong.
func (p Chunk) Advisory() bool {
	s, ok := sourceOf(p)
	return ok && s.advisory
}

// Line is one row of a system table, in the normalized form that is compared.
type Line struct {
	Name string // name of the account or object that the row describes
	Text string // the row's values as text
	id   catalog.ID
}

// row is one row read from a system table; see source.
type row struct {
	columns []string
	values  []sql.NullString
}

func (r row) value(column string) string {
	if i := slices.Index(r.columns, column); i >= 0 {
		return r.values[i].String
	}
	return ""
}

func (r row) ascii() bool { return !slices.ContainsFunc(r.values, hasNonASCII) }

// text formats the row, omitting NULL columns.
func (r row) text() string {
	var text strings.Builder
	for i, c := range r.columns {
		if v := r.values[i]; v.Valid {
			fmt.Fprintf(&text, "%s=%q ", c, v.String)
		}
	}
	return text.String()
}

// read queries the system table, and calls f with each row of the scope in normalized form. Errors
// from the server are of type *mysql.MySQLError.
func (src source) read(ctx context.Context, s Session, scope Scope, f func(Line)) error {
	where, err := "TRUE", error(nil)
	if src.where != nil {
		where, err = src.where(ctx, s)
	}
	if err != nil {
		return fmt.Errorf("read %v: %w", src.Table, err)
	}
	r := row{columns: strings.Fields(src.columns)}
	r.values = make([]sql.NullString, len(r.columns))
	list, into := make([]string, len(r.columns)), make([]any, len(r.columns))
	for i, c := range r.columns {
		list[i], into[i] = "CAST("+cmp.Or(normalized[c], "t."+sqltext.Name(c))+" AS BINARY)", &r.values[i]
	}
	query := "SELECT " + strings.Join(list, ", ") + " FROM " + src.String() + " t WHERE " + where + " AND " + src.within(scope)
	err = table.Each(ctx, s, query, nil, func(rows *sql.Rows) error {
		if err := rows.Scan(into...); err != nil {
			return err
		}
		if l, ok := src.line(r); ok {
			f(l)
		}
		return nil
	})
	if err != nil && (!src.optional || !wire.HasCode(err, wire.CodeUnknownTable)) {
		return fmt.Errorf("read %v: %w", src.Table, err)
	}
	return nil
}

// line converts a row into the line that is compared. It returns false if the row is excluded.
func (src source) line(r row) (l Line, ok bool) {
	switch src.rule {
	case accountRule:
		l, ok = accountLine(src.Name, r, accountComment)
		ok = ok && r.ascii()
	case revokeRule:
		l, ok = revokeLine(r)
		ok = ok && r.ascii()
	case nonASCII + accountRule:
		l, ok = accountLine(src.Name, r, accountComment)
		ok = ok && !r.ascii()
	case nonASCII + revokeRule:
		l, ok = revokeLine(r)
		ok = ok && !r.ascii()
	case objectRule, changedRule, expressionRule:
		if src.subject == ddl.Account {
			return accountLine(src.Name, r)
		}
		l, ok = objectLine(src.kind, r), true
	case histogramRule:
		l, ok = histogramLine(r), true
	}
	return l, ok
}

// sum is the checksum of a line.
func (l Line) sum() uint64 {
	h := sha256.Sum256([]byte(l.Name + "\x00" + l.Text))
	return binary.LittleEndian.Uint64(h[:])
}

// Named is the combined checksum of all rows that describe one account or object.
type Named struct {
	Name string `json:"name"`
	Sum  uint64 `json:"sum,string"` // sum of the line checksums, modulo 2^64
}

// These texts are prefixes of Sum.Unknown, the reason why a member could not compute a checksum.
// Both reasons are permanent, so a retry would not help. Do not reword them: members send them to
// each other.
const (
	unknownRule  = "it knows no rule "
	otherVersion = "its server has version "
)

// unsupported reports whether the checksum is unknown because the member's PhxSQL release or MySQL
// version cannot compare the chunk.
func (s Sum) unsupported() bool {
	return strings.HasPrefix(s.Unknown, unknownRule) || strings.HasPrefix(s.Unknown, otherVersion)
}

// sumRule computes the checksum of a chunk that covers something other than table rows, such as
// accounts or object definitions; see Chunk.Rule. It also returns a checksum for each account or
// object in the chunk.
func sumRule(ctx context.Context, s *reader, p Chunk) (Sum, []Named, error) {
	src, ok := sourceOf(p)
	if !ok && p.Rule != indexRule {
		return Sum{Unknown: unknownRule + p.Rule + " for it"}, nil, nil
	}
	version, err := serverVersion(ctx, s)
	if err != nil {
		return Sum{}, nil, err
	}
	if version != p.Engine {
		return Sum{Unknown: fmt.Sprintf("%s%s, the master's %s", otherVersion, version, p.Engine)}, nil, nil
	}
	if p.Rule == indexRule {
		return sumIndexes(ctx, s, p)
	}
	sum := Sum{}
	add := uint64(0)
	names := map[string]uint64{}
	err = src.read(ctx, s, p.Scope, func(l Line) {
		c := l.sum()
		sum.Rows = sum.Rows + 1
		sum.Xor = sum.Xor ^ c
		add = add + c
		if len(names) <= maxNamesBytes/nameOverhead { // sumAll would discard a longer list of names anyway
			names[l.Name] += c
		}
	})
	if wire.IsServerError(err) {
		return Sum{Unknown: err.Error()}, nil, nil
	}
	sum.Add = strconv.FormatUint(add, 10)
	return sum, sortedNames(names), err
}

func sortedNames(sums map[string]uint64) []Named {
	list := make([]Named, 0, len(sums))
	for _, n := range slices.Sorted(maps.Keys(sums)) {
		list = append(list, Named{n, sums[n]})
	}
	return list
}

// sizeOf estimates the encoded size of names in a result.
func sizeOf(names []Named) int {
	n := 0
	for _, x := range names {
		n += len(x.Name) + nameOverhead
	}
	return n
}

// differing returns the sorted names that are in only one of the two lists, or that have different
// checksums in them.
func differing(a, b []Named) []string {
	sums := map[string]uint64{}
	for _, n := range a {
		sums[n.Name] = n.Sum
	}
	var names []string
	for _, n := range b {
		if s, there := sums[n.Name]; !there || s != n.Sum {
			names = append(names, n.Name)
		}
		delete(sums, n.Name)
	}
	names = slices.AppendSeq(names, maps.Keys(sums))
	slices.Sort(names)
	return names
}

// FormatNames formats a list of names for display, truncating it if it is long.
func FormatNames(names []string) string { return display.List(names, maxShownNames) }

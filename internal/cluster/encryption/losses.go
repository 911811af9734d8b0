package encryption

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// What MySQL refuses for encrypted tables.
const (
	noTemporaryLike = "CREATE TEMPORARY TABLE ... LIKE an encrypted table fails in a stored program (error 3833); list the columns instead"
	noRewrite       = "CREATE TEMPORARY TABLE ... LIKE this table fails (error 3833), because the proxy cannot repeat its definition; list the columns"
	noHistogram     = "ANALYZE TABLE ... UPDATE HISTOGRAM fails for an encrypted table"
	noTablespace    = "an encrypted table cannot be put into a plain tablespace (error 3825)"
	noFilePerTable  = "while it is off, CREATE TABLE and the conversion fail (error 3825); turn it on"
)

const (
	// maxLosses limits a preview. The last entry then counts the others.
	maxLosses = 1000
	// maxStatementShown limits the text that identifies a statement.
	maxStatementShown = 120
	// suspectWords is a regular expression for the words of which a text needs one to be affected.
	suspectWords = "temporary|histogram|tablespace"
)

// plainSet tells for each existing table whether it is plain, by its name in lowercase.
type plainSet map[table.Name]bool

// willChange reports whether a table is plain, or does not exist now. It would be encrypted when it is created.
func (p plainSet) willChange(name table.Name) bool {
	plain, exists := p[name]
	return plain || !exists
}

func folded(schema, name string) table.Name {
	return table.Name{Schema: strings.ToLower(schema), Name: strings.ToLower(name)}
}

// findLosses lists what works with the given tables, and would not work once they are encrypted. It adds the statements in
// the server's digest table to those that the cluster has seen.
func findLosses(ctx context.Context, server *sqladmin.Client, tables []sqladmin.PlainTable, seen []api.Statement) ([]api.EncryptionLoss, error) {
	if len(tables) == 0 {
		return []api.EncryptionLoss{}, nil
	}
	plain, err := newPlainSet(ctx, server.DB(), tables)
	if err != nil {
		return nil, fmt.Errorf("list tables: %w", err)
	}
	options, err := optionLosses(ctx, server)
	if err != nil {
		return nil, err
	}
	stopwords, err := stopwordLosses(ctx, server, plain)
	if err != nil {
		return nil, fmt.Errorf("read stopword tables: %w", err)
	}
	histograms, err := plain.histograms(ctx, server.DB())
	if err != nil {
		return nil, fmt.Errorf("list histograms: %w", err)
	}
	programs, err := plain.programs(ctx, server)
	if err != nil {
		return nil, fmt.Errorf("read stored programs: %w", err)
	}
	statements, err := plain.statements(ctx, server.DB(), seen)
	if err != nil {
		return nil, fmt.Errorf("read statement digests: %w", err)
	}
	all := append([]api.EncryptionLoss{}, slices.Concat(options, programs, statements, stopwords, histograms)...)
	if len(all) > maxLosses {
		all = append(all[:maxLosses], api.EncryptionLoss{Object: display.Count(len(all)-maxLosses, "other object"), Reason: "not listed"})
	}
	return all, nil
}

func newPlainSet(ctx context.Context, db table.Queryer, tables []sqladmin.PlainTable) (plainSet, error) {
	rows, err := table.Strings(ctx, db, "SELECT table_schema, table_name FROM information_schema.tables")
	p := plainSet{}
	for _, row := range rows {
		p[folded(row[0], row[1])] = false
	}
	for _, t := range tables {
		p[folded(t.Schema, t.Name.Name)] = true
	}
	return p, err
}

// optionLosses lists the server's option with which no table can be encrypted, if it is set.
func optionLosses(ctx context.Context, server *sqladmin.Client) ([]api.EncryptionLoss, error) {
	var on bool
	if err := server.QueryRow(ctx, "read innodb_file_per_table", "SELECT @@innodb_file_per_table", &on); err != nil || on {
		return nil, err
	}
	return []api.EncryptionLoss{{Object: "option innodb_file_per_table", Reason: noFilePerTable}}, nil
}

// stopwordLosses lists the tables whose FULLTEXT indexes use a stopword table. InnoDB does not record which words that table
// had when an index was built.
func stopwordLosses(ctx context.Context, server *sqladmin.Client, plain plainSet) (losses []api.EncryptionLoss, err error) {
	session, end, err := server.Session(ctx)
	if err != nil {
		return nil, err
	}
	defer end()
	rows, err := table.Strings(ctx, session,
		"SELECT DISTINCT table_schema, table_name FROM information_schema.statistics WHERE index_type = 'FULLTEXT' ORDER BY 1, 2")
	for _, row := range rows {
		if !plain[folded(row[0], row[1])] {
			continue
		}
		stopwords, err := table.ReadStopwords(ctx, session, table.Name{Schema: row[0], Name: row[1]})
		switch {
		case errors.Is(err, table.ErrNoStopwords), wire.IsServerError(err): // the table is gone, or the conversion refuses it
		case err != nil:
			return nil, err
		case stopwords.Enabled && stopwords.Table != "":
			losses = append(losses, api.EncryptionLoss{
				Object: "table " + row[0] + "." + row[1],
				Reason: "full-text searches can change if the stopword table " + stopwords.Table + " was edited after the index was built",
			})
		}
	}
	return losses, err
}

func (p plainSet) histograms(ctx context.Context, db table.Queryer) (losses []api.EncryptionLoss, err error) {
	rows, err := table.Strings(ctx, db, `SELECT schema_name, table_name, GROUP_CONCAT(column_name ORDER BY column_name SEPARATOR ', ')
		FROM information_schema.column_statistics GROUP BY 1, 2 ORDER BY 1, 2`)
	for _, row := range rows {
		if p[folded(row[0], row[1])] {
			losses = append(losses, api.EncryptionLoss{
				Object: "table " + row[0] + "." + row[1],
				Reason: "an encrypted table has no histograms, so query plans can change; those of these columns are dropped: " + row[2],
			})
		}
	}
	return losses, err
}

var suspectBody = regexp.MustCompile("(?i)" + suspectWords)

func (p plainSet) programs(ctx context.Context, server *sqladmin.Client) (losses []api.EncryptionLoss, err error) {
	session, end, err := server.Session(ctx)
	if err != nil {
		return nil, err
	}
	defer end()
	all, err := table.Loader(ctx, session).Programs(ddl.Procedure, ddl.Function, ddl.Trigger, ddl.Event)
	for _, stored := range all {
		id := catalog.IDOf(stored)
		if slices.Contains(catalog.SystemSchemas, id.Schema) || !suspectBody.MatchString(stored.Body) {
			continue
		}
		program, err := catalog.Read(ctx, session, id)
		if err != nil && !catalog.IsDropped(err) {
			return nil, err
		}
		for _, reason := range p.refusedInProgram(program.Outline(), id.Schema) {
			losses = append(losses, api.EncryptionLoss{Object: id.String(), Reason: reason})
		}
	}
	return losses, err
}

// statements omits CREATE TEMPORARY TABLE ... LIKE if the proxy can rewrite it.
func (p plainSet) statements(ctx context.Context, db table.Queryer, seen []api.Statement) (losses []api.EncryptionLoss, err error) {
	recent, err := table.Collect(ctx, db, `SELECT COALESCE(schema_name, ''), digest_text FROM performance_schema.events_statements_summary_by_digest
		WHERE count_star > sum_errors AND LOWER(digest_text) REGEXP '`+suspectWords+`' ORDER BY 1, 2`,
		nil, func(s *api.Statement) []any { return []any{&s.Schema, &s.Text} })
	for _, s := range slices.Concat(recent, seen) {
		outline := syntax.ParseWhole(s.Text, sqltext.Mode{})
		for _, reason := range p.refused(outline, s.Schema) {
			if reason == noTemporaryLike {
				if exact, err := isRewritable(ctx, db, outline, s.Schema); err != nil {
					return nil, err
				} else if !exact {
					reason = noRewrite
				}
			}
			loss := api.EncryptionLoss{Object: "statement " + display.Clip(s.Text, maxStatementShown), Reason: reason}
			if reason != noTemporaryLike && !slices.Contains(losses, loss) {
				losses = append(losses, loss)
			}
		}
	}
	return losses, err
}

// isRewritable reports whether the proxy can replace the LIKE of a temporary table in a session with default settings.
func isRewritable(ctx context.Context, db table.Queryer, s *syntax.Statement, schema string) (bool, error) {
	if s.Kind == syntax.Block && len(s.Branches) > 0 && len(s.Branches[0].Body) > 0 {
		s = s.Branches[0].Body[0]
	}
	source, ok := s.Like()
	if !ok {
		return true, nil
	}
	rows, err := table.Strings(ctx, db, "SHOW CREATE TABLE "+table.Name{Schema: cmp.Or(source.Schema, schema), Name: source.Name}.Quoted())
	if wire.IsServerError(err) { // the table has been dropped, or its name differs in case
		return true, nil
	} else if err != nil {
		return false, err
	}
	shown := rewrite.ShownTable{Text: rows[0][1], UTF8: true, ExplicitDefaults: true, FloatDefault: func(string) string { return "0" }}
	return shown.TemporaryDefinition() != "", nil
}

// dynamicSQL has the patterns for the string literals of a program that prepares statements. Their tables are unknown.
var dynamicSQL = []struct {
	pattern *regexp.Regexp
	reason  string
}{
	{regexp.MustCompile(`(?is)\bcreate\s+temporary\s+table\b(\s+if\s+not\s+exists)?[^\s(]*\s*[^\s(]*[\s(]*\blike\b`), noTemporaryLike},
	{regexp.MustCompile(`(?is)\bupdate\s+histogram\b`), noHistogram},
}

// refusedInProgram is like refused, for the definition of a stored program.
func (p plainSet) refusedInProgram(s *syntax.Statement, schema string) []string {
	reasons := p.refused(s, schema)
	if s.Unknown {
		reasons = append(reasons, "it may be affected, because its body cannot be examined")
	}
	prepares, literals := s.Mentions("prepare"), strings.Join(slices.Collect(s.Strings()), "")
	for _, d := range dynamicSQL {
		if prepares && d.pattern.MatchString(literals) && !slices.Contains(reasons, d.reason) {
			reasons = append(reasons, "its dynamic SQL may be affected: "+d.reason)
		}
	}
	return reasons
}

// refused returns the reasons for which MySQL would refuse statements in a text once the plain tables are encrypted.
func (p plainSet) refused(text *syntax.Statement, schema string) (reasons []string) {
	temporary := map[table.Name]bool{}
	for s := range text.All() {
		if reason := p.refusal(s, schema, temporary); reason != "" && !slices.Contains(reasons, reason) {
			reasons = append(reasons, reason)
		}
	}
	return reasons
}

// refusal examines one statement. The set temporary has the temporary tables that earlier
// statements of the same text create, which are never encrypted; refusal adds to it.
func (p plainSet) refusal(s *syntax.Statement, schema string, temporary map[table.Name]bool) string {
	d := s.DDL
	if d == nil || d.Kind != ddl.Table {
		return ""
	}
	isPlain := func(name table.Name) bool { return p.willChange(name) && !temporary[name] }
	subject := folded(cmp.Or(d.Object().Schema, schema), d.Object().Name)
	switch {
	case d.Verb == ddl.Create && d.Temporary:
		defer func() { temporary[subject] = true }() // the source can have the same name
		if source, ok := s.Like(); ok && isPlain(folded(cmp.Or(source.Schema, schema), source.Name)) {
			return noTemporaryLike
		}
	case s.Histograms() == syntax.UpdatesHistograms && isPlain(subject):
		return noHistogram
	case namesSharedTablespace(s) && (d.Verb == ddl.Create || isPlain(subject)):
		return noTablespace
	}
	return ""
}

// namesSharedTablespace reports whether CREATE or ALTER TABLE puts the table into a shared
// tablespace, without an ENCRYPTION option.
func namesSharedTablespace(s *syntax.Statement) bool {
	tablespace, named := s.TableOption("tablespace")
	_, encrypts := s.TableOption("encryption")
	return named && !encrypts && !strings.EqualFold(tablespace, "innodb_file_per_table")
}

package consistency

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// risk ranks how likely a DDL statement is to leave the members with different rows.
type risk uint8

const (
	riskNone risk = iota
	// riskGenerated means that the statement can change only stored generated columns, which
	// ALGORITHM=COPY recomputes. A statement without an ALGORITHM clause has at least this risk,
	// because the binary log does not show which algorithm the server chose.
	riskGenerated
	// riskValues means that the statement converts existing values, or could not be parsed.
	riskValues
	// riskExpression means that the statement defines a generated column or an expression default.
	// The expression that the server stores depends on session settings, so it can differ between
	// members even if the table is empty.
	riskExpression
	// riskKnown means that the table is already known to need a comparison, regardless of the
	// statement.
	riskKnown
)

// alteration is the effect of DDL on one table. Its table names are normalized by foldName.
type alteration struct {
	table Table
	risk  risk
	from  Table // the table that held these rows before a rename or partition exchange; otherwise zero
}

// foldName normalizes a name: it converts ASCII letters to lowercase, and replaces each run of
// non-ASCII characters with "?". For example, "Größe" becomes "gr?e". The result does not depend on
// the client's character set or on lower_case_table_names. Different tables can have the same
// folded name.
func foldName(name string, e sqltext.Encoding) string {
	var b []byte
	for i := 0; i < len(name); i += e.Width(name[i:]) {
		if name[i] < 0x80 {
			b = append(b, name[i])
		} else if len(b) == 0 || b[len(b)-1] != '?' {
			b = append(b, '?')
		}
	}
	return strings.ToLower(string(b))
}

func (t Table) folded() Table {
	return Table{foldName(t.Schema, sqltext.UTF8), foldName(t.Name, sqltext.UTF8)}
}

// alterationsOf returns the effects of DDL on existing tables, in order.
func alterationsOf(q queryevent.Query) (list []alteration) {
	d := ddl.ParseText(q.Text, q.Mode)
	d.Resolve(foldName(q.Schema, sqltext.UTF8), func(name string) string { return foldName(name, q.Mode.Encoding) })
	tableOf := func(n ddl.Name) Table { return Table{n.Schema, n.Name} }
	if d.Kind == ddl.Index && d.On.Name != "" { // like ALTER TABLE, CREATE INDEX and DROP INDEX can copy the table
		return []alteration{{table: tableOf(d.On), risk: riskGenerated}}
	}
	if d.Kind != ddl.Table || len(d.Objects) == 0 {
		return nil
	}
	subject := tableOf(d.Object())
	if d.Verb == ddl.Alter {
		list = append(list, alteration{table: subject, risk: statementRisk(d)})
	}
	for _, r := range d.Renames {
		list = append(list, alteration{table: tableOf(r.New), from: tableOf(r.Old)})
	}
	if other := tableOf(d.Exchanged); other != (Table{}) {
		list = append(list, alteration{table: other, from: subject}, alteration{table: subject, from: other})
	}
	return list
}

// ComputesValues reports whether an ALTER TABLE statement makes each server compute or convert the
// values of columns itself.
func ComputesValues(d ddl.Statement) bool { return statementRisk(d) >= riskValues }

// statementRisk returns the risk that an ALTER TABLE statement leaves the members with different
// rows.
func statementRisk(d ddl.Statement) (highest risk) {
	mayCopy := true
	for _, c := range d.Clauses {
		if c.Op == ddl.Algorithm {
			mayCopy = c.Name != "instant" && c.Name != "inplace"
		}
	}
	if d.Unknown {
		highest = riskValues
	} else if mayCopy {
		highest = riskGenerated
	}
	for _, c := range d.Clauses {
		highest = max(highest, clauseRisk(c, mayCopy))
	}
	return highest
}

// harmlessOps and harmlessKeywords identify the clauses of ALTER TABLE that change no values.
var (
	harmlessOps = []ddl.Op{
		ddl.RenameColumn, ddl.DropColumn, ddl.AddIndex, ddl.AddSearchIndex, ddl.AddUniqueKey, ddl.AddForeignKey, ddl.AddCheck,
		ddl.AlterKey, ddl.DropIndex, ddl.DropPrimaryKey, ddl.DropForeignKey, ddl.DropCheck, ddl.DropConstraint,
		ddl.RenameTable, ddl.ExchangePartition, ddl.ClearPartition, ddl.ReorganizePartition, ddl.Algorithm, ddl.Lock,
	}
	harmlessKeywords = []string{
		"force", "engine", "comment", "auto_increment", "row_format", "key_block_size", "stats_persistent", "stats_auto_recalc",
		"stats_sample_pages", "default", "charset", "character", "collate", "enable", "disable", "partition", "remove",
		"analyze", "optimize",
	}
)

// clauseRisk classifies one clause of ALTER TABLE. Only the listed forms count as harmless.
func clauseRisk(c ddl.Clause, mayCopy bool) risk {
	switch column := c.Column(); {
	case slices.Contains(harmlessOps, c.Op), slices.Contains(harmlessKeywords, c.Keyword()):
		return riskNone
	case column.Generated, column.DefaultExpression:
		return riskExpression
	case column.Key, column.AutoIncrement:
		return riskValues
	case (c.Op == ddl.AddColumn || c.Op == ddl.AlterColumn) && !column.ReadsClock:
		return riskNone // a constant default
	case (c.Op == ddl.AddColumn || c.Op == ddl.ModifyColumn) && !mayCopy:
		return riskNone // values are converted only if the table is copied
	}
	return riskValues
}

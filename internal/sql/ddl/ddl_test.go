package ddl

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// summary prints the verb, the kind, the flags and all names of a statement.
func summary(d Statement) string {
	words := []string{string(d.Verb), string(d.Kind)}
	add := func(present bool, format string, args ...any) {
		if present {
			words = append(words, fmt.Sprintf(format, args...))
		}
	}
	add(d.Unknown, "unknown")
	add(d.Temporary, "temporary")
	add(d.Conditional, "conditional")
	for _, n := range d.Objects {
		add(true, "%s.%s", n.Schema, n.Name)
	}
	for _, r := range d.Renames {
		add(true, "%s.%s>%s.%s", r.Old.Schema, r.Old.Name, r.New.Schema, r.New.Name)
	}
	add(d.On != Name{}, "on %s.%s", d.On.Schema, d.On.Name)
	add(d.Exchanged != Name{}, "with %s.%s", d.Exchanged.Schema, d.Exchanged.Name)
	return strings.Join(strings.Fields(strings.Join(words, " ")), " ")
}

var statements = map[string]string{
	"":                                     "",
	"INSERT INTO t VALUES (1)":             "",
	"DROP PREPARE s":                       "",
	"RENAME USER a TO b":                   "rename account",
	"CREATE UNDO TABLESPACE u":             "create global",
	"DROP SPATIAL REFERENCE SYSTEM 4000":   "drop global",
	"DROP TEMPORARY TABLE IF EXISTS a,o.b": "drop table temporary conditional d.a o.b",
	`DROP LIBRARY "o"."l"`:                 "drop library o.l",
	"ALTER SCHEMA READ ONLY = 1":           "alter database d.",
	"ALTER SCHEMA ENCRYPTION 'N'":          "alter database d.",
	"ALTER SCHEMA encryption CHARSET gbk":  "alter database encryption.",
	"ALTER IGNORE TABLE o.t RENAME = u;":   "alter table o.t o.t>d.u",
	"ALTER EVENT e DO RENAME TABLE a TO b": "alter event d.e",
	"OPTIMIZE LOCAL TABLES a, b":           "optimize table d.a d.b",

	"ANALYZE TABLE t UPDATE HISTOGRAM ON a, b":                "analyze table d.t",
	"CREATE TRIGGER o.g AFTER DELETE ON t FOR EACH ROW DO 1":  "create trigger o.g on o.t",
	"ALTER TABLE o.t EXCHANGE PARTITION p WITH TABLE u":       "alter table o.t with d.u",
	"ALTER TABLE t ORDER BY a, exchange PARTITION BY HASH(a)": "alter table d.t",

	"CREATE SEQUENCE s":                  "create unknown",
	"DROP":                               "drop unknown",
	"DROP TABLE a, o.":                   "drop table unknown d.a",
	"DROP DATABASE":                      "drop database unknown",
	"RENAME TABLE a TO b, c":             "rename table unknown d.a d.c d.a>d.b",
	"CREATE INDEX i":                     "create index unknown d.i",
	"ALTER TABLE t RENAME TO":            "alter table unknown d.t",
	"ALTER TABLE t EXCHANGE PARTITION p": "alter table unknown d.t",
}

func TestParseDDLStatements(t *testing.T) {
	for text, want := range statements {
		d := ParseText(text, sqltext.Mode{})
		d.Resolve("d", nil)
		if summary(d) != want {
			t.Errorf("%s: got %q, want %q", text, summary(d), want)
		}
	}
}

func TestParseAlterTableClauses(t *testing.T) {
	for text, want := range map[string][]Op{
		"ADD `key` INT, ADD KEY (a), ADD COLUMN (b INT, UNIQUE (b))":     {AddColumn, AddIndex, AddColumn, AddUniqueKey},
		"ADD CONSTRAINT PRIMARY KEY (a), ADD CONSTRAINT c CHECK (a > 0)": {AddPrimaryKey, AddCheck},
		"ADD SPATIAL (g), ADD FOREIGN KEY (a) REFERENCES p (a)":          {AddSearchIndex, AddForeignKey},
		"DROP a, DROP KEY k, DROP INDEX `PRIMARY`, DROP PRIMARY KEY":     {DropColumn, DropIndex, DropPrimaryKey, DropPrimaryKey},
		"DROP FOREIGN KEY f, DROP CHECK c, DROP CONSTRAINT c":            {DropForeignKey, DropCheck, DropConstraint},
		"ALTER a DROP DEFAULT, ALTER INDEX k VISIBLE, RENAME KEY k TO l": {AlterColumn, AlterKey, AlterKey},
		"MODIFY a INT, CHANGE a b INT, RENAME COLUMN a TO b, RENAME u":   {ModifyColumn, ModifyColumn, RenameColumn, RenameTable},
		"ALGORITHM = COPY, LOCK SHARED, DROP PARTITION p, modify":        {Algorithm, Lock, ClearPartition},
		"ADD PARTITION PARTITIONS 2":                                     {ReorganizePartition},
		"CHECK PARTITION ALL":                                            {MaintainPartition},
		"DISCARD PARTITION p, q TABLESPACE":                              {TransferTablespace},
		"FORCE PARTITION BY KEY (a, b); DROP TABLE a, b":                 {Other},
	} {
		var got []Op
		for _, c := range Clauses(sqltext.Tokenize(text, sqltext.Mode{})) {
			got = append(got, c.Op)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", text, got, want)
		}
	}
}

// FuzzParse checks two properties for any text. Each parsed name must lie within the tokens. A DDL
// statement must either name its objects or be marked as unknown.
func FuzzParse(f *testing.F) {
	for text := range statements {
		f.Add(text, false)
	}
	f.Add(`CREATE TABLE "t" (a INT, CONSTRAINT`, true)
	f.Fuzz(func(t *testing.T, text string, ansiQuotes bool) {
		s := sqltext.Tokenize(text, sqltext.Mode{ANSIQuotes: ansiQuotes})
		d := Parse(s)
		if d.Verb != NotDDL && d.Kind != Account && d.Kind != Global && !d.Unknown && len(d.Objects) == 0 {
			t.Errorf("%q has no objects", text)
		}
		for _, n := range slices.Concat(d.Objects, d.Tables()) {
			if n.From <= d.Keyword || n.To < n.From || n.To > len(s) || (d.Kind != Database && s[n.To-1].Value() != n.Name) {
				t.Errorf("%q has the name %+v", text, n)
			}
		}
		for _, c := range d.Clauses {
			if len(c.Tokens) == 0 {
				t.Errorf("%q has an empty clause", text)
			}
		}
	})
}

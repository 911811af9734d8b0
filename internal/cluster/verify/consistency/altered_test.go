package consistency

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/paxos"
)

func logged(text string, at time.Time) journal.Statement {
	return journal.Statement{Query: queryevent.Query{Schema: "s", Text: text}, Began: at.Truncate(time.Second), Committed: at}
}

// harmlessClauses are ALTER TABLE clauses that must not trigger a comparison, unless the table has
// stored generated columns.
var harmlessClauses = []string{
	"ADD INDEX (v)", "ADD UNIQUE KEY u (id, v)", "DROP INDEX k", "ADD CONSTRAINT CHECK (v > -1)", "ADD n INT NOT NULL DEFAULT 7", "DROP COLUMN spare",
	"FORCE", "ENGINE = InnoDB", "COMMENT 'as (x)'", "RENAME COLUMN note TO remark", "ADD INDEX ((v + 1))", "ADD `as` TIMESTAMP NULL",
	"ALTER v SET DEFAULT 3", "DEFAULT CHARSET latin1",
}

var otherClauses = []string{
	"ADD w INT DEFAULT (WEEK(day))", "ADD (x INT, q DOUBLE DEFAULT (price / 7))", "ADD d DOUBLE AS (price / 7) STORED",
	"MODIFY v BIGINT", "MODIFY price DECIMAL(9,2) NOT NULL",
	"ADD e INT GENERATED ALWAYS AS (WEEK(day)) STORED", "CONVERT TO CHARACTER SET latin1", "ADD at DATETIME(6) DEFAULT NOW(6)",
	"MODIFY plain DOUBLE AS (price / 7) STORED", "ADD (comment DOUBLE DEFAULT (price / 7))",
}

// alteredTablesAreFound runs the same random ALTER TABLE on two copies of a table, with different
// session settings. If the rows of the copies differ afterward, the table must have been selected
// for comparison.
func alteredTablesAreFound(t *testing.T, h testDatabase) {
	random, conn := rand.New(rand.NewPCG(testenv.Seed(t, 1), 0)), h.client(t)
	clauses, differed := slices.Concat(harmlessClauses, otherClauses), 0
	for n := range 2 * len(clauses) {
		chosen := []string{clauses[n/2]}
		if other := clauses[random.IntN(len(clauses))]; other != chosen[0] && random.IntN(3) == 0 {
			chosen = append(chosen, other)
		}
		harmless, generated := !slices.ContainsFunc(chosen, func(c string) bool { return slices.Contains(otherClauses, c) }), ""
		if n%2 == 1 {
			harmless, generated = false, ", g DOUBLE AS (price / 7) STORED"
		}
		algorithm := []string{"COPY", "DEFAULT", "INPLACE"}[random.IntN(3)]
		chosen = append(chosen, "ALGORITHM = "+algorithm)
		list := newAlteredTables()
		var sums [2]Sum
		for i, settings := range []string{"default_week_format = 3, div_precision_increment = 12", "default_week_format = 0, div_precision_increment = 4"} {
			name := fmt.Sprint("altered", i)
			statement := "ALTER TABLE " + name + " " + strings.Join(chosen, ", ")
			for _, q := range []string{
				"DROP TABLE IF EXISTS " + name, "SET div_precision_increment = 4",
				"CREATE TABLE " + name + " (id INT PRIMARY KEY, v INT, spare INT, note TEXT, plain DOUBLE, price DECIMAL(9,2), day DATE, KEY k (day)" +
					generated + ")",
				"INSERT INTO " + name + " (id, v, price, day) VALUES (1, 1, 1, '2027-01-01')", "SET timestamp = 1800000000, " + settings,
			} {
				run(t, conn, q)
			}
			list.observe(logged(statement, time.Now()), time.Now())
			_, err := conn.ExecContext(t.Context(), statement)
			if err != nil && algorithm != "INPLACE" {
				t.Fatalf("%s: %v", statement, err)
			}
			if sums[i], err = ChunkChecksum(t.Context(), conn, wholeTable(name)); err != nil {
				t.Fatal(err)
			}
		}
		found, err := readCatalog(t.Context(), h)
		if err != nil {
			t.Fatal(err)
		}
		altered := list.tables[Table{"s", "altered0"}]
		compared, differ := altered != nil && len(found.toCompare(altered)) > 0, sums[0] != sums[1]
		if differ {
			differed++
		}
		if (differ && !compared) || (harmless && compared) {
			t.Errorf("%q%s: the rows differ: %v, the table is compared: %v", chosen, generated, differ, compared)
		}
	}
	if differed == 0 {
		t.Error("no statement made the copies differ")
	}
}

func TestAlteredTablesAreTrackedAcrossRenames(t *testing.T) {
	const risky = " ADD w INT DEFAULT (WEEK(d))"
	for want, statements := range map[string][]string{
		"s.t": {"ALTER TABLE _t_gho" + risky, "RENAME /* gh-ost */ TABLE `s`.`t` TO s._t_del, _t_gho TO t"},
		"": {"ALTER TABLE _t_gho MODIFY v BIGINT", "ALTER TABLE _u_new MODIFY v BIGINT", "RENAME TABLE t TO _t_del, _t_gho TO t, _u_new TO u",
			"ALTER TABLE _v_gho" + risky},
		"o.b s.a":     {"ALTER TABLE A RENAME TO o.b," + risky},
		"s.a s.e":     {"ALTER TABLE a" + risky + ", RENAME = e"},
		"s.a s.b s.c": {"ALTER TABLE a" + risky, "RENAME TABLES a TO b, b TO c", "RENAME TABLE x TO y", "ALTER USER a"},
		"s.p s.q":     {"ALTER TABLE q" + risky, "ALTER TABLE p EXCHANGE PARTITION p0 WITH TABLE q WITHOUT VALIDATION", "ALTER TABLE r DROP PARTITION p0, p1"},
		"s.gr?e":      {"ALTER TABLE `gr\xf6\xdfe`" + risky, "ALTER TABLE größe" + risky},
	} {
		list, now := newAlteredTables(), time.Now()
		for _, s := range statements {
			list.observe(logged(s, now), now)
		}
		var got []string
		for _, altered := range list.due(now.Add(alteredAfter)) {
			if altered.risk > riskGenerated {
				got = append(got, altered.name.String())
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%q: got %q, want %q", statements, got, want)
		}
	}
	if got := foldName("T\x95\x5c", sqltext.ShiftJIS); got != "t?" {
		t.Errorf("got %q", got)
	}
}

func TestVerificationOfAlteredTableIsTrackedPerMember(t *testing.T) {
	list, now := newAlteredTables(), time.Now()
	list.retry([]Table{{"s", "t"}}, now)
	first := list.due(now.Add(alteredAfter))[0]
	list.update(first, func() bool { first.agreed = []paxos.NodeID{2}; return true })
	list.expire(now.Add(time.Minute))
	if list.unverified(2) != "" || list.unverified(3) != "s.t" {
		t.Errorf("node 2: %q, node 3: %q", list.unverified(2), list.unverified(3))
	}
	list.observe(logged("ALTER TABLE t MODIFY v INT", now), now)
	if list.update(first, func() bool { return false }) || list.unverified(2) == "" {
		t.Error("an earlier comparison counts for a later statement")
	}
	list.expire(now.Add(2 * alteredMemory))
	if list.unverified(2) != "" {
		t.Error("a follower never forgets a statement")
	}
}

func TestIndexStatementsCanRecomputeGeneratedColumns(t *testing.T) {
	for _, text := range []string{"CREATE INDEX i ON t (a) ALGORITHM = COPY", "DROP INDEX `PRIMARY` ON s.t"} {
		want := []alteration{{table: Table{"s", "t"}, risk: riskGenerated}}
		if got := alterationsOf(logged(text, time.Now()).Query); !slices.Equal(got, want) {
			t.Errorf("%s: %v", text, got)
		}
	}
}

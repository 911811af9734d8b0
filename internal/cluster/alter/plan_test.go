package alter

import (
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/queryevent"
)

func noticeOf(text string, inPlace, blocksWrites bool) notice {
	return notice{ID: "id", Schema: "s", Table: "t", InPlace: inPlace, BlocksWrites: blocksWrites, Statement: &queryevent.Execution{
		Text: []byte(text), Schema: "s", Session: 7, Started: 1_800_000_000_000_001, TimeZone: "SYSTEM",
		Collations: [4]uint16{255, 255, 255, 255}, AutoIncrement: [2]uint16{1, 1}, ForeignKeyChecks: true, UniqueChecks: true,
	}}
}

func TestPlanForConcurrentAlterDependsOnStatement(t *testing.T) {
	const (
		refused  = "refused"
		ordered  = "ordered"
		commutes = "commutes"
	)
	result := func(n notice) string {
		switch p, err := planOf(n); {
		case err != nil:
			return refused
		case p.passPreparation != n.InPlace:
			return "the wrong number of locks"
		case p.commutes:
			return commutes
		}
		return ordered
	}
	for _, c := range []struct{ text, online, copying string }{
		{"ALTER TABLE t ADD INDEX (a), ADD KEY k (b(10), c DESC) COMMENT 'x, y', LOCK=NONE", commutes, commutes},
		{"/* c */ alter table `s`.`T` engine InnoDB", commutes, commutes},
		{"ALTER TABLE t FORCE, DROP INDEX k, ALGORITHM = INPLACE", commutes, commutes},
		{"CREATE INDEX k USING BTREE ON s.t (a)", commutes, commutes},
		{"DROP INDEX k ON t", commutes, commutes},
		{"ALTER TABLE t DROP INDEX k REMOVE PARTITIONING", ordered, commutes},
		{"ALTER TABLE t ADD (c INT, KEY (c))", ordered, commutes},
		{"CREATE UNIQUE INDEX k ON t (a)", ordered, commutes},
		{"CREATE INDEX k ON t ((a + 1))", ordered, commutes},
		{"DROP INDEX `PRIMARY` ON t", ordered, commutes},
		{"ALTER TABLE t DROP INDEX `PRIMARY`", ordered, commutes},
		{"ALTER TABLE t ADD INDEX (a, (b + 1))", ordered, commutes},
		{"ALTER TABLE t ADD INDEX (a) /*!80000 , ADD UNIQUE (b) */", ordered, commutes},
		{"ALTER TABLE t ADD c INT, ADD INDEX (c)", ordered, commutes},
		{"ALTER TABLE t ADD c INT, ALGORITHM=INPLACE", ordered, commutes},
		{"ALTER TABLE t MODIFY c INT NOT NULL", ordered, commutes},
		{"ALTER TABLE t ENGINE = InnoDB ROW_FORMAT = COMPRESSED", ordered, commutes},
		{"ALTER TABLE t ADD FOREIGN KEY (a) REFERENCES p (id)", ordered, ordered},
		{"ALTER TABLE t FORCE, RENAME TO u", ordered, ordered},
		{"ALTER TABLE t ADD c INT", refused, commutes},
		{"ALTER TABLE t DROP COLUMN c, LOCK = NONE", refused, commutes},
		{"ALTER TABLE t ADD `index` INT", refused, commutes},
		{"ALTER TABLE t ADD INDEX (a), LOCK = EXCLUSIVE", refused, commutes},
		{"ALTER TABLE u FORCE", refused, refused},
		{"ALTER TABLE other.t FORCE", refused, refused},
		{"ALTER TABLE t EXCHANGE PARTITION p WITH TABLE u", refused, refused},
		{"ALTER TABLE t IMPORT TABLESPACE", refused, refused},
		{"ALTER TABLE t OPTIMIZE PARTITION p0, p1", refused, refused},
		{"OPTIMIZE TABLE t", refused, refused},
		{"CREATE INDEX k", refused, refused},
		{"", refused, refused},
	} {
		if got := result(noticeOf(c.text, true, false)); got != c.online {
			t.Errorf("%q online: %s, want %s", c.text, got, c.online)
		}
		n := noticeOf(c.text, false, true)
		if got := result(n); got != c.copying {
			t.Errorf("%q copying: %s, want %s", c.text, got, c.copying)
		}
		n.Statement.ForeignKeyChecks = false
		if result(n) == commutes {
			t.Errorf("%q commutes without foreign key checks", c.text)
		}
	}
}

func FuzzNotice(f *testing.F) {
	for _, text := range []string{"ALTER TABLE t ADD INDEX (a), ENGINE = InnoDB", "CREATE INDEX k ON t (", "ALTER TABLE t LOCK ="} {
		b, err := noticeOf(text, true, false).encode()
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		n, err := decodeNotice(text)
		if err != nil || n.Ended {
			return
		}
		_, _ = planOf(n)
		logged, ok := queryevent.ParseLogged(n.Statement.Transaction(gtidOf(1), 1))
		if !ok || logged.Difference(n.Statement) != "" {
			t.Errorf("%+v does not match its own events", n.Statement)
		}
	})
}

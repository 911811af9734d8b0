package undo

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// A forest is a model of three tables. Row id is in the table t(id % 3), and its column a refers to a
// row of the next table, so the foreign keys form a cycle. The value 0 stands for NULL.
const (
	forestTables = 3
	forestIDs    = 12
	forestRows   = `SELECT GROUP_CONCAT(CONCAT_WS(':', id, IFNULL(a, 0), b) SEPARATOR ' ') FROM (TABLE t0 UNION ALL TABLE t1 UNION ALL TABLE t2) x`
)

func (m modelTable) hasOrphan() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(m)), func(r modelRow) bool { return r[1] != 0 && m[r[1]][0] == 0 })
}

// changeForest makes n random changes that satisfy the foreign keys, in the model and on the server.
func (f *fixture) changeForest(r *rand.Rand, m modelTable, n int) (changes []modelChange, gtids string) {
	script := "BEGIN; "
	for len(changes) < n {
		id := 1 + r.IntN(forestIDs)
		c := modelChange{m[id], modelRow{id, r.IntN(forestIDs/forestTables+1)*forestTables + (id+1)%forestTables, r.IntN(2)}}
		if c.after[1] > forestIDs {
			c.after[1] = 0
		}
		statement := fmt.Sprintf("INSERT t%d VALUES (%d, NULLIF(%d, 0), %d) AS n ON DUPLICATE KEY UPDATE a = n.a, b = n.b; ",
			id%forestTables, id, c.after[1], c.after[2])
		if r.IntN(2) == 0 {
			c.after, statement = modelRow{}, fmt.Sprintf("DELETE FROM t%d WHERE id = %d; ", id%forestTables, id)
		}
		trial := maps.Clone(m)
		trial.apply(c)
		if c.before != c.after && !trial.hasOrphan() {
			m.apply(c)
			changes, script = append(changes, c), script+statement
		}
	}
	return changes, f.exec(script + "COMMIT")
}

// naiveForestUndo is the specification of a partial undo with foreign keys. Each row returns to its
// original state, unless it was changed later or depends on a row that stays.
func naiveForestUndo(original, current modelTable, mistake, later []modelChange) (result modelTable, dependents int) {
	stays, lost := map[int]bool{}, map[int]bool{}
	for _, c := range later {
		stays[max(c.before[0], c.after[0])] = true
		lost[c.before[0]] = lost[c.before[0]] || c.after[0] == 0
	}
	changedLater := len(stays)
	for _, c := range slices.Repeat(mistake, 2*forestIDs) {
		id := max(c.before[0], c.after[0])
		lost[id] = lost[id] || (stays[id] && c.after[0] == 0)
		if c.before[1] != c.after[1] && lost[c.before[1]] { // it would return to a parent that stays deleted
			stays[id] = true
		}
		for child, r := range current {
			// A new parent stays with its child if its key would vanish, or if the mistake has linked the two.
			linked := slices.ContainsFunc(mistake, func(m modelChange) bool { return m.after[0] == child && m.after[1] == id && m.before[1] != id })
			if c.before[0] == 0 && r[1] == id && stays[child] && (original[id][0] == 0 || linked) {
				stays[id] = true
			}
		}
	}
	result = maps.Clone(original)
	for id := range stays {
		result.apply(modelChange{original[id], current[id]})
	}
	return result, len(stays) - changedLater
}

func testDependentRows(f *fixture) {
	r := rand.New(rand.NewPCG(testenv.Seed(f.T, 1), 0))
	f.exec("SET foreign_key_checks = OFF")
	for n := range forestTables {
		f.exec(fmt.Sprintf("CREATE TABLE t%d (id INT PRIMARY KEY, a INT, b INT, FOREIGN KEY (a) REFERENCES t%d (id))", n, (n+1)%forestTables))
	}
	f.exec("SET foreign_key_checks = ON")
	current, total := modelTable{}, 0
	for range 40 {
		f.changeForest(r, current, 8)
		original := maps.Clone(current)
		mistake, gtids := f.changeForest(r, current, 1+r.IntN(14))
		later, _ := f.changeForest(r, current, r.IntN(5))
		want, dependents := naiveForestUndo(original, current, mistake, later)
		res, _, err := f.undo(api.UndoRequest{GTIDs: gtids, Commit: true, Partial: true})
		clear(current)
		for text := range strings.FieldsSeq(f.value(forestRows)) {
			current.apply(modelChange{after: parseModelRow(text)})
		}
		if err != nil || current.hasOrphan() || !maps.Equal(current, want) {
			f.Fatalf("tables %v, mistake %v, later %v: got %v, want %v; error: %v; skipped %s",
				original, mistake, later, current, want, err, summarize(res.Steps))
		}
		total += dependents
	}
	if total == 0 {
		f.Error("no history has a dependent row")
	}
}

package undo

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
)

// modelRow is a row (id, a, b). The zero value stands for no row.
type modelRow [3]int

func (r modelRow) String() string {
	if r == (modelRow{}) {
		return ""
	}
	return fmt.Sprintf("%d:%d:%d", r[0], r[1], r[2])
}

func parseModelRow(text string) (r modelRow) {
	for i, value := range strings.Split(text, ":") {
		fmt.Sscan(value, &r[i]) // an omitted column remains 0
	}
	return r
}

type modelChange struct{ before, after modelRow }

func (c modelChange) String() string { return c.before.String() + ">" + c.after.String() }

func formatChanges(changes []modelChange) string { return strings.Trim(fmt.Sprint(changes), "[]") }

// modelTable holds rows by id.
type modelTable map[int]modelRow

func (m modelTable) apply(c modelChange) {
	delete(m, c.before[0])
	if c.after[0] != 0 {
		m[c.after[0]] = c.after
	}
}

func (m modelTable) rows() (rows []string) {
	for _, r := range m {
		rows = append(rows, r.String())
	}
	return rows
}

// writer makes random changes to a table with few keys. Each value identifies the change that
// first wrote it. Some changes are followed by their opposite.
type writer struct {
	*rand.Rand
	table modelTable
	value int
}

func (w *writer) change(n int) (changes []modelChange) {
	const keys = 6
	for range n {
		id, other := 1+w.IntN(keys), 1+w.IntN(keys)
		c := modelChange{w.table[id], w.table[id]}
		w.value += 2
		switch kind := w.IntN(5); {
		case c.before[0] == 0:
			c.after = modelRow{id, w.value - 1, w.value}
		case kind == 0:
			c.after = modelRow{}
		case kind == 1 && w.table[other][0] == 0:
			c.after[0] = other
		default:
			c.after[1+w.IntN(2)] = w.value
		}
		w.table.apply(c)
		changes = append(changes, c)
		if w.IntN(4) == 0 {
			back := modelChange{c.after, c.before}
			w.table.apply(back)
			changes = append(changes, back)
		}
	}
	return changes
}

// inverse returns the change that reverts c in the table. It reports false if a later change
// prevents that.
func (m modelTable) inverse(c modelChange) (modelChange, bool) {
	current := m[c.after[0]]
	if _, taken := m[c.before[0]]; taken && c.before[0] != c.after[0] {
		return modelChange{}, false
	}
	restored := current
	for i := range current {
		if c.before[i] != c.after[i] {
			restored[i] = c.before[i]
		}
		if (i == 0 || c.before[i] != c.after[i]) && current[i] != c.after[i] {
			return modelChange{}, false
		}
	}
	return modelChange{current, restored}, true
}

// conflicts reports whether a later change prevents reverting c.
func (c modelChange) conflicts(later modelChange, merge bool) bool {
	shares := func(id int) bool { return id != 0 && (id == c.before[0] || id == c.after[0]) }
	if !shares(later.before[0]) && !shares(later.after[0]) {
		return false
	}
	both := func(i int) bool { return c.before[i] != c.after[i] && later.before[i] != later.after[i] }
	return !merge || later.before[0] != later.after[0] || both(1) || both(2)
}

// readLater passes the mistake and the later changes to a laterChanges, as two transactions.
func readLater(t *testing.T, changed *target, mistake, later []modelChange, merge bool) exclusions {
	l := must(newLaterChanges(selection{pending: testSet("1"), void: &gtid.Set{}}, []*target{changed}, exclusions{}, merge))
	for n, changes := range [][]modelChange{mistake, later} {
		l.current = testGTID(n + 1)
		if !l.Begin(time.Time{}) {
			continue
		}
		for _, c := range changes {
			raw := &rowevent.RawChange{Table: changed.encoding, Before: parseImage(c.before.String()), After: parseImage(c.after.String())}
			if err := l.Row(raw); err != nil {
				t.Fatal(err)
			}
		}
	}
	return l.excluded
}

// naiveUndo is the specification of a partial undo. Changes that share a key form a group, and each
// group is reverted completely or not at all.
func naiveUndo(m modelTable, changes, later []modelChange, merge bool) (result modelTable, skipped int) {
	for len(changes) > 0 {
		keys := map[int]bool{max(changes[0].before[0], changes[0].after[0]): true}
		related := func(c modelChange) bool { return keys[c.before[0]] || keys[c.after[0]] }
		for _, c := range slices.Repeat(changes, len(changes)) {
			if related(c) {
				keys[c.before[0]], keys[c.after[0]] = true, true
				delete(keys, 0)
			}
		}
		group := slices.DeleteFunc(slices.Clone(changes), func(c modelChange) bool { return !related(c) })
		changes = slices.DeleteFunc(slices.Clone(changes), related)
		trial, complete := maps.Clone(m), true
		for _, c := range slices.Backward(group) {
			inverse, ok := trial.inverse(c)
			complete = complete && ok && !slices.ContainsFunc(later, func(l modelChange) bool { return c.conflicts(l, merge) })
			trial.apply(inverse)
		}
		if complete {
			m = trial
		} else {
			skipped += len(group)
		}
	}
	return m, skipped
}

// partialUndo runs the decisions of a partial undo, and applies the edits to a copy of the table.
func partialUndo(t *testing.T, target *target, excluded exclusions, current modelTable, batchSize int) (result modelTable, skipped, passes int) {
	rules := rowRules{target: target, excluded: excluded}
	for n := range maxPasses {
		result = maps.Clone(current)
		p := &pass{undo: &undo{partial: true, excluded: excluded, log: newCollector()}}
		for batch := range slices.Chunk(must(target.steps()), batchSize) {
			actions, edits, err := rules.decideBatch(batch, result.rows())
			for i := 0; i < len(actions) && err == nil; i++ {
				err = p.recordAction(target, &actions[i])
			}
			if err != nil {
				t.Fatal(err)
			}
			for _, e := range edits {
				result.edit(t, parseModelRow(formatImage(target, e.before)), parseModelRow(formatImage(target, e.after)))
			}
		}
		if must(p.outcome()).verdict(true) == accept {
			return result, p.report.conflicts, n + 1
		}
	}
	t.Fatal("the passes do not converge")
	return nil, 0, 0
}

// edit replaces the row that has the key of before. Columns that are 0 in after keep their values.
func (m modelTable) edit(t *testing.T, before, after modelRow) {
	current := m[before[0]]
	if current[0] != before[0] || (after[0] != before[0] && m[after[0]][0] != 0) {
		t.Fatalf("the edit %v>%v does not apply to %v", before, after, m)
	}
	for i := range after {
		if after[0] != 0 && after[i] == 0 {
			after[i] = current[i]
		}
	}
	m.apply(modelChange{current, after})
}

// values returns the values of the table that are greater than a limit.
func (m modelTable) values(limit int) (values []int) {
	for _, r := range m {
		values = append(values, r[1:]...)
	}
	slices.Sort(values)
	return slices.DeleteFunc(values, func(v int) bool { return v <= limit })
}

func TestUndoKeepsLaterChangesAndRevertsTheRest(t *testing.T) {
	r := rand.New(rand.NewPCG(testenv.Seed(t, 1), 0))
	repeated := 0
	for range 3000 {
		w := &writer{Rand: r, table: modelTable{}}
		w.change(8)
		original := maps.Clone(w.table)
		mistake := w.change(1 + r.IntN(10))
		lastMistaken := w.value
		later := w.change(r.IntN(5))

		target, merge := logged{changes: formatChanges(mistake)}.target(t), r.IntN(2) == 0
		got, skipped, passes := partialUndo(t, target, readLater(t, target, mistake, later, merge), w.table, 1+r.IntN(10))
		want, wantSkipped := naiveUndo(w.table, mistake, later, merge)
		story := fmt.Sprintf("table %v, mistake %v, later %v: got %v", original, mistake, later, got)
		switch {
		case !slices.Equal(got.values(lastMistaken), w.table.values(lastMistaken)):
			t.Fatalf("%s, which has lost a later change", story)
		case later == nil && !maps.Equal(got, original):
			t.Fatalf("%s, want the original table", story)
		case !maps.Equal(got, want) || skipped != wantSkipped:
			t.Fatalf("%s with %d conflicts, want %v with %d", story, skipped, want, wantSkipped)
		}
		if passes > 1 {
			repeated++
		}
	}
	if repeated == 0 {
		t.Error("no history has needed a second pass")
	}
}

// changeBag makes random changes to a table without a key, which has many equal rows.
func changeBag(r *rand.Rand, rows []string, n int) (result []string, changes []modelChange) {
	for range n {
		var c modelChange
		if len(rows) > 0 && r.IntN(3) > 0 {
			i := r.IntN(len(rows))
			c.before = parseModelRow(rows[i])
			rows = slices.Concat(rows[:i], rows[i+1:])
		}
		if c.before[0] == 0 || r.IntN(2) == 0 {
			c.after = modelRow{1 + r.IntN(2), 1 + r.IntN(2), 1}
			rows = append(slices.Clip(rows), c.after.String())
		}
		changes = append(changes, c)
	}
	return rows, changes
}

// replaceRow replaces one copy of a row; "" stands for no row. It reports false if there is no copy.
func replaceRow(rows []string, from, to string) ([]string, bool) {
	i := slices.Index(rows, from)
	if from != "" && i < 0 {
		return rows, false
	}
	if i >= 0 {
		rows = slices.Concat(rows[:i], rows[i+1:])
	}
	if to != "" {
		rows = append(slices.Clip(rows), to)
	}
	return rows, true
}

func TestKeylessBatchEqualsRevertingEachChange(t *testing.T) {
	r := rand.New(rand.NewPCG(testenv.Seed(t, 1), 0))
	for range 2000 {
		original, _ := changeBag(r, nil, 8)
		current, mistake := changeBag(r, original, 1+r.IntN(8))
		current, later := changeBag(r, current, r.IntN(4))
		target := logged{changes: formatChanges(mistake), keyless: true}.target(t)
		batch := must(target.pairs())
		census := newRowCensus(target, target.stored(target.isLogged), batch)
		for _, text := range current {
			census.add(target.rowOf(parseImage(text), census.columns))
		}
		readLater(t, target, mistake, later, false)
		census.markConflicts(batch, map[uint64]int{})

		story := fmt.Sprintf("table %v, mistake %v, later %v", original, mistake, later)
		var written []string // the rows that later changes have written, which the undo must leave
		for _, c := range slices.DeleteFunc(slices.Clone(later), func(c modelChange) bool { return c.before == c.after }) {
			written, _ = replaceRow(written, c.before.String(), "")
			written, _ = replaceRow(written, "", c.after.String())
		}
		got, want := current, current
		for _, text := range written {
			want, _ = replaceRow(want, text, "")
		}
		reinserted := written
		var found bool
		for i, c := range slices.Backward(mistake) {
			if c.after[0] == 0 && slices.Contains(reinserted, c.before.String()) {
				reinserted, _ = replaceRow(reinserted, c.before.String(), "")
				found = false
			} else {
				want, found = replaceRow(want, c.after.String(), c.before.String())
			}
			if batch[len(batch)-1-i].skipped() == found {
				t.Fatalf("%s: change %d can be reverted: %v, but is marked otherwise", story, i, found)
			}
		}
		want = slices.Concat(want, written)
		inserts := netEffect(batch, func(image string) {
			got, found = replaceRow(got, formatImage(target, unpack(image)), "")
			if !found {
				t.Fatalf("%s: a row to delete does not exist", story)
			}
		})
		for _, image := range inserts {
			got, _ = replaceRow(got, "", formatImage(target, unpack(image)))
		}
		if !slices.Equal(sorted(got), sorted(want)) || (later == nil && !slices.Equal(sorted(got), sorted(original))) {
			t.Fatalf("%s: got %v, want %v", story, got, want)
		}
	}
}

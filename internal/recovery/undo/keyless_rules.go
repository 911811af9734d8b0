package undo

import (
	"errors"
	"hash/maphash"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// pair is the inverse of a row change in compact form: the row to delete (from) and the row to
// insert (to). Both images are encoded by appendImage; "" stands for no row.
type pair struct {
	from, to string
	conflict string // the reason to skip the change, or ""
}

// Conflicts in a table without a key.
const (
	rowMissing    = "the row has changed since or was deleted"
	rowReinserted = "an equal row was written later, and without a key the log cannot tell whether it is the same row"
)

func (p pair) skipped() bool { return p.conflict != "" }

func pack(image rowevent.Image) string {
	if image == nil {
		return ""
	}
	return string(appendImage(nil, image))
}

func unpack(image string) rowevent.Image { return readImage(&wire.Cursor{Rest: []byte(image)}) }

// pair decodes a row change from the spool file into two row images: the row that the undo deletes,
// and the row that it inserts. It refuses a change that cannot be reverted by a delete and an
// insert.
func (t *target) pair(record []byte) (pair, error) {
	s, err := t.step(record)
	if err != nil {
		return pair{}, err
	}
	for i, cell := range s.from {
		if cell.State == rowevent.Diff {
			return pair{}, needsRestore("%v has no primary key, and the log has only partial JSON updates of column %s", t.name, t.columns[i].Name)
		}
		if c := &t.columns[i]; t.altered && !c.Virtual && !t.isLogged(i) {
			return pair{}, t.schemaChanged(c.Name, errors.New("was added, and the logged rows have no primary key"))
		}
	}
	return pair{from: pack(s.from), to: pack(s.to)}, t.checkInsert(s)
}

// netEffect reduces a batch to the rows that must be deleted and inserted. It ignores the changes
// that are skipped. It calls remove for each row to delete, and returns the rows to
// insert.
func netEffect(batch []pair, remove func(image string)) (inserts []string) {
	net := map[string]int32{}
	for _, p := range batch {
		if !p.skipped() {
			net[p.from]--
			net[p.to]++
		}
	}
	delete(net, "")
	for _, p := range slices.Backward(batch) {
		if net[p.from] < 0 {
			net[p.from]++
			remove(p.from)
		}
		if net[p.to] > 0 {
			net[p.to]--
			inserts = append(inserts, p.to)
		}
	}
	return inserts
}

// rowCensus counts a table's copies of the rows that a batch deletes.
type rowCensus struct {
	target  *target
	columns []int          // the columns that are compared
	copies  map[uint64]int // by the hash of the row
}

func newRowCensus(t *target, columns []int, batch []pair) rowCensus {
	c := rowCensus{target: t, columns: columns, copies: map[uint64]int{}}
	for _, p := range batch {
		c.copies[c.row(p.from).hash()] = 0
	}
	return c
}

func (c rowCensus) row(image string) row { return c.target.rowOf(unpack(image), c.columns) }

func (r row) hash() uint64 { return maphash.String(hashSeed, strings.Join(r, ",")) }

// add counts a row of the table.
func (c rowCensus) add(r row) {
	h := r.hash()
	if n, wanted := c.copies[h]; wanted {
		c.copies[h] = n + 1
	}
}

// markConflicts marks each change for which no copy of its row is left, apart from those that later
// transactions have written. It also marks one deletion for each such copy; the map counts these
// across batches. It must be called once, after all rows of the table have been added.
func (c rowCensus) markConflicts(batch []pair, reinserted map[uint64]int) {
	later := c.target.laterCopies
	for i, p := range batch {
		restored := c.row(p.to)
		from, to := c.row(p.from).hash(), restored.hash()
		switch {
		case p.from != "" && c.copies[from] <= later[from]:
			batch[i].conflict = rowMissing
		case p.skipped():
		case p.from == "" && reinserted[to] < later[to]:
			batch[i].conflict = rowReinserted
			reinserted[to]++
		default:
			c.copies[from]--
			c.add(restored)
		}
	}
}

// action returns the action for a change. Its rows have only the columns of foreign keys.
func (t *target) action(p pair) *action {
	a := &action{step: &step{from: unpack(p.from), to: unpack(p.to)}, conflict: p.conflict, skipped: p.skipped()}
	if len(t.references) == 0 {
		return a
	}
	columns := t.stored(func(i int) bool { return t.searched[i] })
	a.expected, a.restored = t.rowOf(a.from, columns), t.rowOf(a.to, columns)
	if p.conflict != rowMissing {
		a.before, a.after = a.expected, a.restored
	}
	return a
}

package undo

import (
	"cmp"
	"hash/maphash"
	"slices"
	"strings"
)

// watchList holds hashes of what the selected transactions have changed: rows, their columns, and
// the parent keys to which they refer. Its size does not depend on the number of later changes. A
// hash collision can only cause a false conflict.
type watchList []watch

type watch struct {
	hash  uint64
	since uint32 // the first transaction that made the change; see step.transaction
}

// wholeRow stands for all columns in cellHash. It differs from the result of target.index for a
// dropped column.
const wholeRow = -2

func cellHash(t *target, key string, column int) uint64 {
	return maphash.Comparable(hashSeed, [2]uint64{rowHash(t.name, key), uint64(column)})
}

// identityHash equals rowHash if the table has a key.
func (t *target) identityHash(r row) uint64 {
	return rowHash(t.name, strings.Join(r.pick(t.identity), ","))
}

func (r *reference) hash(tuple string) uint64 {
	return maphash.Comparable(hashSeed, r) ^ maphash.String(hashSeed, tuple)
}

// addTable adds the changed rows of a table, and optionally their changed columns.
func (w *watchList) addTable(t *target, withColumns bool) error {
	columns := t.stored(func(i int) bool { return t.searched[i] || slices.Contains(t.identity, i) })
	return t.changes.each(func(record []byte) error {
		s, err := t.step(record)
		if err != nil {
			return err
		}
		for _, r := range slices.CompactFunc([]row{t.rowOf(s.from, columns), t.rowOf(s.to, columns)}, slices.Equal) {
			if r == nil {
				continue
			}
			w.addRow(t, s, r)
			if withColumns && t.key != nil {
				w.addColumns(t, s, t.keyOf(r))
			}
		}
		return nil
	})
}

func (w *watchList) addRow(t *target, s *step, r row) {
	w.add(t.identityHash(r), s)
	for _, ref := range t.references {
		if !ref.isParent() {
			w.add(ref.hash(ref.tuple(r)), s)
		}
	}
}

func (w *watchList) addColumns(t *target, s *step, key string) {
	if s.from == nil || s.to == nil {
		w.add(cellHash(t, key, wholeRow), s)
		return
	}
	for i, changed := range s.changed {
		if changed && !t.columns[i].Generated && !t.columns[i].OnUpdate {
			w.add(cellHash(t, key, i), s)
		}
	}
}

func (w *watchList) add(hash uint64, s *step) { *w = append(*w, watch{hash, uint32(s.transaction)}) }

// sort prepares the list for lookups.
func (w *watchList) sort() {
	slices.SortFunc(*w, func(a, b watch) int { return cmp.Or(cmp.Compare(a.hash, b.hash), cmp.Compare(a.since, b.since)) })
}

// has reports whether the given transaction or an earlier one has added the hash.
func (w *watchList) has(hash uint64, transaction uint32) bool {
	i, found := slices.BinarySearchFunc(*w, hash, func(e watch, h uint64) int { return cmp.Compare(e.hash, h) })
	return found && (*w)[i].since <= transaction
}

package rowevent

import (
	"bytes"
	"encoding/binary"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/tabledef"
)

// family models a replica with two tables of pairs. The first column is the primary key. In the
// table "p", the second column is a unique key. In the table "c", it references "p" with ON DELETE
// CASCADE.
type family map[string]map[uint32]uint32

func newFamily() family { return family{"p": {}, "c": {}} }

// change applies one row change, unless it violates a key. A zero pair stands for a missing image.
func (f family) change(table string, before, after pair, foreignKeys bool) error {
	rows := f[table]
	if value, ok := rows[before[0]]; before[0] != 0 && (!ok || value != before[1]) {
		return errors.New("the row does not exist")
	}
	for key, value := range rows {
		if key != before[0] && (key == after[0] || (table == "p" && value == after[1])) {
			return errors.New("duplicate key")
		}
	}
	if _, ok := f["p"][after[1]]; foreignKeys && table == "c" && after[0] != 0 && !ok {
		return errors.New("the parent row does not exist")
	}
	delete(rows, before[0])
	if after[0] != 0 {
		rows[after[0]] = after[1]
	} else if foreignKeys && table == "p" {
		maps.DeleteFunc(f["c"], func(_, parent uint32) bool { return parent == before[0] })
	}
	return nil
}

// apply applies statements to the model, and returns the number of row events.
func (f family) apply(t *testing.T, events []byte) (rowEvents int) {
	t.Helper()
	mapped := map[uint64]*Table{}
	for event, err := range binlog.Events(events) {
		if err != nil || !binlog.Verify(event) {
			t.Fatalf("invalid event: %v", err)
		}
		r, ok := readRowsHead(event)
		if !ok {
			if mapped[TableID(event.Body())], err = parseTable(event.Body()); err != nil {
				t.Fatal(err)
			}
			continue
		}
		rowEvents++
		err = parseRows(event.Type(), event.Body(), mapped, func(c *RawChange) error {
			var images [2]pair
			for i, image := range []Image{c.Before, c.After} {
				if image != nil {
					images[i] = pairOf(image)
				}
			}
			return f.change(c.Table.Name, images[0], images[1], r.flags&rowsNoForeignKeys == 0)
		})
		if err != nil {
			t.Fatal(err)
		}
		if r.flags&rowsEnd != 0 {
			clear(mapped)
		}
	}
	if len(mapped) > 0 {
		t.Fatal("the last statement does not end")
	}
	return rowEvents
}

// familyStatement returns the events of a statement. Each row has a before image, an after image,
// or both.
func familyStatement(table string, id byte, kind binlog.Type, flags byte, images ...pair) []byte {
	body := append((&Table{Schema: "s", Name: table, Columns: pairs.Columns}).encode(), pairNames+pairKey...)
	body[0] = id
	rows := binlog.Event(pairEvent(kind, flags|rowsEnd, images...))
	rows[binlog.HeaderSize] = id
	rows.UpdateChecksum()
	return append(binlog.AppendEvent(nil, binlog.Header{Type: binlog.TableMap}, body, 0), rows...)
}

// familyCatalog describes the tables of a family. The listed tables are Unmergeable.
type familyCatalog []string

func (c familyCatalog) Definition(name table.Name) *tabledef.Definition {
	d := &tabledef.Definition{Kind: tabledef.Plain}
	if slices.Contains(c, name.Name) {
		d.Kind = tabledef.Unmergeable
	}
	if name.Name == "p" {
		d.UniqueKeys = [][]string{{"v"}}
	}
	return d
}

func (c familyCatalog) Dependents(name table.Name) *tabledef.Dependents {
	if name.Name != "p" {
		return &tabledef.Dependents{ReachesOnlyPlain: true}
	}
	return &tabledef.Dependents{Columns: []string{"u"}, OnDelete: true, Reached: []table.Name{{Schema: "s", Name: "c"}}, ReachesOnlyPlain: true}
}

func mergeAll(t *testing.T, m *Merger, statements [][]byte, notPlain ...string) []byte {
	t.Helper()
	catalog := familyCatalog(notPlain)
	var merged []byte
	for _, events := range statements {
		if _, ok := m.Check(events, catalog); !ok {
			t.Fatalf("cannot merge %x", events)
		}
		merged = m.Add(merged, events, catalog)
	}
	return m.End(merged)
}

// A replica must get the same rows from merged statements as from the original ones, and no key may
// be violated on the way.
func TestMergedStatementsGiveSameRows(t *testing.T) {
	rng := rand.New(rand.NewPCG(testenv.Seed(t, 1), 0))
	var m Merger
	master, replica := newFamily(), newFamily()
	saved := 0
	for round := range 2000 {
		var statements [][]byte
		flags, ids := byte(0), map[string]byte{"p": 1, "c": 2}
		for n := range 40 {
			if n == 0 || rng.IntN(30) == 0 {
				flags = []byte{0, rowsNoForeignKeys, rowsNoForeignKeys | rowsCascades}[rng.IntN(3)]
			}
			if rng.IntN(50) == 0 { // the master reopens its tables
				ids["p"], ids["c"] = ids["c"], ids["p"]
			}
			table := []string{"p", "c"}[rng.IntN(2)]
			kind := []binlog.Type{binlog.WriteRows, binlog.UpdateRows, binlog.DeleteRows}[rng.IntN(3)]
			var images []pair
			for range 1 + rng.IntN(5)/4 {
				key := 1 + rng.Uint32N(3)
				before, after := pair{key, master[table][key]}, pair{key, 1 + rng.Uint32N(4)}
				if rng.IntN(8) == 0 && flags != 0 { // the model has no ON UPDATE action
					after[0] = 1 + rng.Uint32N(3)
				}
				switch kind {
				case binlog.WriteRows:
					before = pair{}
				case binlog.DeleteRows:
					after = pair{}
				}
				if master.change(table, before, after, flags == 0) == nil {
					images = append(images, slices.DeleteFunc([]pair{before, after}, func(p pair) bool { return p[0] == 0 })...)
				}
			}
			if len(images) > 0 {
				statements = append(statements, familyStatement(table, ids[table], kind, flags, images...))
			}
		}
		merged := mergeAll(t, &m, statements, []string{"", "", "p", "c"}[round%4])
		saved += len(statements) - replica.apply(t, merged)
		if !maps.EqualFunc(master, replica, maps.Equal) {
			t.Fatalf("round %d: the replica has %v, the master %v", round, replica, master)
		}
	}
	if saved == 0 {
		t.Error("no events were combined")
	}
}

func TestEventsWithoutCascadesAreGroupedByTable(t *testing.T) {
	for flags, want := range map[byte]int{0: 2, rowsCascades: 2} {
		var statements [][]byte
		for key := range uint32(3) {
			row := pair{key + 1, key + 1}
			statements = append(statements, familyStatement("p", 1, binlog.WriteRows, flags, row), familyStatement("c", 2, binlog.WriteRows, flags, row))
		}
		if events := newFamily().apply(t, mergeAll(t, new(Merger), statements)); events != want {
			t.Errorf("flags %#x: %d events, want %d", flags, events, want)
		}
	}
}

func TestReinsertionBecomesUpdate(t *testing.T) {
	statement := func(kind binlog.Type, rows ...pair) []byte {
		return familyStatement("p", 1, kind, rowsCascades|rowsNoForeignKeys, rows...)
	}
	partitioned := func(statement []byte) []byte {
		const at = rowsHeadEnd - binlog.HeaderSize
		tableMap, rows, _ := binlog.Cut(statement)
		body := slices.Insert(slices.Clone(binlog.Event(rows).Body()), at+2, 1, 7, 0)
		binary.LittleEndian.PutUint16(body[at:], 5)
		return binlog.AppendEvent(slices.Clone(tableMap), binlog.Event(rows).Header(), body, 0)
	}
	deletion, insertion := statement(binlog.DeleteRows, pair{1, 1}), statement(binlog.WriteRows, pair{1, 2})
	if got, want := mergeAll(t, new(Merger), [][]byte{deletion, insertion}), statement(binlog.UpdateRows, pair{1, 1}, pair{1, 2}); !bytes.Equal(got, want) {
		t.Errorf(" got %x\nwant %x", got, want)
	}
	if got := mergeAll(t, new(Merger), [][]byte{deletion, insertion}, "p"); !bytes.Equal(got, slices.Concat(deletion, insertion)) {
		t.Errorf("the statements of a table that is not plain were changed: %x", got)
	}
	f := family{"p": {1: 1}}
	if events := f.apply(t, mergeAll(t, new(Merger), [][]byte{partitioned(deletion), partitioned(insertion)})); events != 2 {
		t.Errorf("%d events for a partitioned table, want 2", events)
	}
}

package consistency

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/table"
)

// A repair saves the rows that it removes as SQL statements, which must restore exactly those rows.
// The saved rows include a row from another chunk that is removed because of a unique key conflict.
// If a safeguard fails, the repair must change nothing.
func TestRepairSavesRemovedRows(t *testing.T) {
	t.Parallel()
	conn, other := server(t)
	run(t, conn, "SET sql_mode = 'ALLOW_INVALID_DATES,NO_AUTO_VALUE_ON_ZERO', time_zone = '+00:00'")
	for _, schema := range []string{"one", "two", "before"} {
		run(t, conn, "CREATE DATABASE `"+schema+"`")
		run(t, conn, "USE `"+schema+"`")
		run(t, conn, "CREATE TABLE types "+allTypes)
		run(t, conn, "CREATE TABLE swapped (id INT PRIMARY KEY, u VARCHAR(20) UNIQUE, g INT AS (id + 1) STORED)")
		run(t, conn, "CREATE TABLE prefixed (id INT PRIMARY KEY, u VARCHAR(20), UNIQUE (u(2)))")
	}
	for _, r := range typeRows[:4] {
		run(t, conn, "INSERT INTO two.types VALUES "+r)
	}
	for _, name := range []string{"swapped", "prefixed"} {
		run(t, conn, "INSERT INTO one."+name+" (id, u) VALUES (1, 'é''s')")
		run(t, conn, "INSERT INTO two."+name+" (id, u) VALUES (1, 'a\\\\b'), (2, 'E''S')")
	}
	tables := []Table{{"two", "types"}, {"two", "swapped"}, {"two", "prefixed"}}
	var before []Sum
	for _, name := range tables {
		before = append(before, total1(t, conn, name))
	}
	first := table.Range{Key: []string{"id"}, Through: ints("1")}
	chunks := []Chunk{{Table: tables[0]}, {Table: tables[1], Range: first}, {Table: tables[2], Range: first}}
	for i := range chunks {
		chunks[i].Checksum = table.LatestChecksum
	}
	run(t, conn, Settings)
	run(t, other, Settings)
	run(t, conn, RepairSettings)
	repair := func(guards Safeguards) map[int]Repaired {
		res, err := Repair(t.Context(), conn, chunks, localMaster{other, chunks}, time.Now().Add(time.Hour), guards)
		if err != nil {
			t.Fatal(err)
		}
		return res.Repaired
	}

	kept := overwritten{dir: filepath.Join(t.TempDir(), "repaired"), now: func() (time.Time, bool) { return time.Now(), true }}
	if got := repair(Safeguards{Begin: func(Table) error { return errors.New("no disk") }}); got[0].Later == "" {
		t.Errorf("while the member is in service: %+v", got)
	}
	guards := unguarded
	guards.Keep = kept.keep
	if got := repair(guards); got[0].Failed == "" {
		t.Errorf("without room for the rows: %+v", got)
	}
	kept.limit = maxOverwritten
	if got := repair(guards); got[0].Rows != 4 || got[1].Rows != 1 || got[2].Failed == "" || total1(t, conn, tables[2]) != before[2] {
		t.Errorf("got %+v", got)
	}

	script, err := os.ReadFile(kept.finish())
	if err != nil || !strings.Contains(string(script), "(2, 'E''S'); -- \"g\" = 3") {
		t.Fatalf("%v:\n%s", err, script)
	}
	for line := range strings.Lines(strings.ReplaceAll(string(script), "INTO `two`", "INTO `before`")) {
		if line != "\n" && !strings.HasPrefix(line, "--") {
			run(t, conn, line)
		}
	}
	for i, name := range tables[:2] {
		if got := total1(t, conn, Table{"before", name.Name}); got != before[i] {
			t.Errorf("%v was %+v, and the kept rows are %+v", name, before[i], got)
		}
	}
}

func TestFilesOfOverwrittenRowsAreDeletedOnlyAfterExpiry(t *testing.T) {
	agreed := true
	kept := overwritten{dir: t.TempDir(), limit: 3000, now: func() (time.Time, bool) { return time.Now(), agreed }}
	rows := make([]byte, 2000)
	if err := kept.keep(rows); err != nil {
		t.Fatal(err)
	}
	first := kept.finish()
	if err := kept.keep(rows); !errors.Is(err, errNotKept) {
		t.Errorf("above the limit: %v", err)
	}
	long := time.Now().Add(-keepOverwritten - time.Hour)
	agreed = false
	if err := errors.Join(os.Chtimes(first, long, long), kept.keep(rows)); !errors.Is(err, errNotKept) {
		t.Errorf("without an agreed time: %v", err)
	}
	agreed = true
	if err := kept.keep(rows); err != nil {
		t.Error(err)
	}
}

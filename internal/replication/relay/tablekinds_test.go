package relay

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// lookUpCounter answers that every table is plain.
type lookUpCounter struct {
	Batches
	calls, waits int
}

func (c *lookUpCounter) TableKind(_ context.Context, _ string, wait bool, _ table.Name) (rowevent.TableKind, error) {
	if c.calls++; wait {
		c.waits++
	}
	return rowevent.Plain, nil
}

// changeTables returns how many of the statements could be batched. The tables take turns.
func changeTables(t *testing.T, o SourceOptions, tables, statements int) (batchable int) {
	d := &dump{ctx: t.Context(), s: &Source{o: o}, sent: &gtid.Set{}, sentThroughDDL: &gtid.Set{}, spatial: spatialGuard{ctx: t.Context()}}
	d.out.packets.W = bufio.NewWriter(io.Discard)
	for i := range statements {
		if d.batcher.kinds.of(&rowevent.Table{Name: fmt.Sprint(i % tables)}) == rowevent.Plain {
			batchable++
		}
		must(t, d.lookUpTables())
	}
	return batchable
}

func TestDefinitionsAreReadOnceAndAtLimitedRate(t *testing.T) {
	const statements = 10_000
	few, many := &lookUpCounter{}, &lookUpCounter{}
	if batchable := changeTables(t, SourceOptions{Batches: few}, 50, statements); few.calls != 50 || batchable != statements-50 {
		t.Errorf("50 tables: %d definitions were read, and %d statements could be batched", few.calls, batchable)
	}
	if changeTables(t, SourceOptions{Batches: many}, statements, statements); many.calls > lookUpBurst+statements/lookUpCost+1 {
		t.Errorf("%d definitions were read for %d statements", many.calls, statements)
	}
}

// A concurrent ALTER TABLE is rolled back unless the dump keeps delivering the master's notices.
func TestDumpDoesNotWaitForDefinitionDuringConcurrentAlter(t *testing.T) {
	for want, alters := range []Alters{noticeRecorder(nil), nil} {
		c := &lookUpCounter{}
		if changeTables(t, SourceOptions{Batches: c, Alters: alters}, 1, 1); c.calls != 1 || c.waits != want {
			t.Errorf("%d of %d lookups may wait, want %d", c.waits, c.calls, want)
		}
	}
}

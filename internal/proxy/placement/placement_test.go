package placement

import (
	"testing"
	"time"
)

var start = time.Unix(1e9, 0)

func TestPauseDoublesUpToLimit(t *testing.T) {
	var m Memory
	now := start
	for _, seconds := range []int{1, 2, 4, 8, 16, 32, 60, 60} {
		m.Avoid(1, Error, now)
		m.Avoid(1, Error, now) // a concurrent query
		now = now.Add(time.Duration(seconds) * time.Second)
		during, after := m.Recall(Read{Shape: 1}, now.Add(-1)).Stay, m.Recall(Read{Shape: 1}, now).Stay
		if other := m.Recall(Read{Shape: 2}, now.Add(-1)).Stay; during != Error || after != "" || other != "" {
			t.Fatalf("pause of %d s: %q during, %q after, %q for another statement", seconds, during, after, other)
		}
	}
}

func TestOneSlowExecutionEndsBeingShort(t *testing.T) {
	var m Memory
	read := Read{Shape: 1}
	for i := range 10_000 {
		if m.Recall(read, start).Short != (i >= minSamples) {
			t.Fatalf("wrong advice after %d executions", i)
		}
		m.Ran(read, shortTime/2, false)
	}
	for i := range 1000 { // the machine is overloaded
		m.Ran(read, shortTime/2+time.Duration(i%2)*heavyTime, false)
	}
	if !m.Recall(read, start).Short {
		t.Error("waits have made the statement long")
	}
	m.Ran(read, smoothing*heavyTime, false)
	if m.Recall(read, start).Short {
		t.Error("the statement is still short")
	}
}

func TestOnlySessionsWithFewShortReadsAreBrief(t *testing.T) {
	const few, many Shape = 1, 2
	const short, heavy Shape = 3, 4
	var m Memory
	for range minSamples {
		for opening, reads := range map[Shape]int{few: 3, many: 30} {
			m.Opened(opening)
			for range reads {
				m.Ran(Read{short, opening}, linkTime/10, false)
			}
		}
		m.Ran(Read{Shape: heavy}, 2*linkTime, true)
	}
	for read, want := range map[Read]bool{{short, few}: true, {short, many}: false, {heavy, few}: false, {short, 0}: false} {
		if got := m.Recall(read, start).Brief; got != want {
			t.Errorf("%v: brief is %v", read, got)
		}
	}
}

func TestMemoryAndTallyAreBounded(t *testing.T) {
	const shapes = 2 * maxShapes
	var m Memory
	var tally Tally
	for s := range Shape(shapes) {
		m.Avoid(s+1, Warning, start)
		tally.Add(Warning, s+1, start, func(c *Count) { c.Schema, c.Statement = "s", "q" })
	}
	var sum uint64
	counts := tally.Recent(start.Add((steps - 1) * step))
	for _, c := range counts {
		sum += c.Reads
	}
	if len(m.shapes) != maxShapes || len(counts) != maxCounted+1 || sum != shapes {
		t.Errorf("%d lessons, and %d counts with %d reads", len(m.shapes), len(counts), sum)
	}
	if counts := tally.Recent(start.Add(steps * step)); len(counts) != 0 || tally.Totals()[Warning] != shapes {
		t.Errorf("after a minute: %d counts, totals %v", len(counts), tally.Totals())
	}
}

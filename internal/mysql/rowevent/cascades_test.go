package rowevent

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/golden"
	"github.com/phxsql/phxsql/internal/mysql/binlog"
)

// cascades returns the transactions that MySQL 9.7 logged for testdata/cascades.sql, without their
// GTID events.
func cascades(t testing.TB) (list [][]byte) {
	t.Helper()
	b, err := os.ReadFile("testdata/cascades.binlog")
	if err != nil {
		t.Fatal(err)
	}
	for event, err := range binlog.Events(b[binlog.MagicSize:]) {
		if err != nil {
			t.Fatal(err)
		}
		switch n := len(list); {
		case event.Type() == binlog.GTID:
			list = append(list, nil)
		case n > 0 && event.Type() != binlog.Rotate:
			list[n-1] = append(list[n-1], event...)
		}
	}
	return list
}

// changes is a Handler that records each row change as text, with the flags of its event.
type changes struct {
	strings.Builder
	flags uint16
}

func (c *changes) Begin(time.Time) bool           { return true }
func (c *changes) Statement(string, string) error { return nil }

func (*changes) Annotation(string) error { return nil }

func (*changes) WantsRows() bool { return true }

func (c *changes) Row(raw *RawChange) error {
	ch := raw.Format()
	fmt.Fprintf(c, "  %#04x %s", c.flags, ch.Table)
	for _, r := range []Row{ch.Before, ch.After} {
		fmt.Fprint(c, " (")
		for i, v := range r {
			if v.Null {
				v.Text = "NULL"
			}
			fmt.Fprint(c, strings.Repeat(", ", min(i, 1)), v.Text)
		}
		fmt.Fprint(c, ")")
	}
	fmt.Fprintln(c)
	return nil
}

func (c *changes) events(t *testing.T, b []byte) {
	d := NewDecoder(c)
	defer d.Close()
	for event, err := range binlog.Events(b) {
		if err != nil || !binlog.Verify(event) {
			t.Fatalf("invalid event, or its checksum is wrong: %v", err)
		}
		if r, ok := readRowsHead(event); ok {
			c.flags = r.flags
		}
		if err := d.Write(event); err != nil {
			t.Fatal(err)
		}
	}
}

// For cascades and triggers, MySQL 9.7 logs some events that make replicas stop with an error.
// RewriteCascades must correct these events.
func TestCascadeEventsThatStopReplicasAreCorrected(t *testing.T) {
	out := &changes{}
	for _, logged := range cascades(t) {
		before := bytes.Clone(logged)
		rewritten, ok := RewriteCascades(logged)
		if !bytes.Equal(before, logged) {
			t.Error("the input was modified")
		}
		fmt.Fprintln(out, map[bool]string{true: "corrected", false: "as logged"}[ok])
		if !ok {
			rewritten = logged
		}
		out.events(t, rewritten)
	}
	golden.Compare(t, "cascades.golden", out.String())
}

// A transaction that is too large for RewriteCascades gets the same corrections from KeylessRewriter.
func TestCascadeEventsAreCorrectedInLargeTransactions(t *testing.T) {
	for i, logged := range cascades(t) {
		rewritten, ok := RewriteCascades(logged)
		if !ok {
			rewritten = logged
		}
		var want changes
		want.events(t, rewritten)
		for size := 1; size < len(logged); size += 7 {
			for _, input := range [][]byte{logged, rewritten} {
				var got changes
				out, err := rewrite(input, size, maxPending)
				got.events(t, out)
				if err != nil || got.String() != want.String() {
					t.Fatalf("transaction %d in parts of %d bytes: %v\n%s", i, size, err, got.String())
				}
			}
		}
	}
}

// correct passes events through a Corrector in parts of the given size.
func correct(t *testing.T, events []byte, size int) (corrected []byte) {
	c := NewCorrector(func(b []byte) error { corrected = append(corrected, b...); return nil })
	for part := range slices.Chunk(events, size) {
		if err := c.Write(part); err != nil {
			t.Fatal(err)
		}
	}
	return corrected
}

func eventSizes(events []byte) (sizes []int) {
	for event := range binlog.LeadingEvents(events) {
		sizes = append(sizes, len(event))
	}
	return sizes
}

// External readers of the binary log must get the same corrections as followers. For external
// readers, the corrected events must also keep their original sizes and complete row images.
func TestCascadeCorrectionForExternalReadersKeepsEventSizes(t *testing.T) {
	for i, logged := range cascades(t) {
		logged = binlog.Uncompressed(logged)
		rewritten, _ := RewriteCascades(logged)
		var follower changes
		follower.events(t, rewritten)
		want := strings.Replace(follower.String(), "(1, 50, old) (1, new)", "(1, 51, old) (1, 51, new)", 1)
		for size := 1; size < len(logged); size += 7 {
			var got changes
			corrected := correct(t, logged, size)
			got.events(t, corrected)
			if got.String() != want || !slices.Equal(eventSizes(corrected), eventSizes(logged)) {
				t.Fatalf("transaction %d in parts of %d bytes: sizes %v, were %v\n%s", i, size, eventSizes(corrected), eventSizes(logged), got.String())
			}
		}
	}
}

// A Corrector remembers only a limited number of a statement's changed rows. Beyond that limit, it
// cannot detect an update with stale row images, that is, images that were read before a foreign
// key cascade changed the row. The Corrector must then leave foreign key checks enabled, so that a
// replica stops with an error instead of restoring an old key.
func TestForeignKeyChecksStayEnabledWhenTooManyRowsChange(t *testing.T) {
	var out []byte
	c := NewCorrector(func(b []byte) error { out = append(out, b...); return nil })
	for event := range binlog.LeadingEvents(cascades(t)[6]) {
		if err := c.Write(event); err != nil {
			t.Fatal(err)
		}
		for i := 0; i < 4 && event.Type().IsRows(); i++ {
			c.cascades.history.put(fmt.Sprint(i), rowState{}, maxTracked)
		}
	}
	var got changes
	got.events(t, out)
	if !strings.HasSuffix(got.String(), "0x0011 late (1, 50, old) (1, 50, new)\n") {
		t.Errorf("got\n%s", got.String())
	}
}

func TestFaultyCascadeEventsAreDetectedInCompressedTransaction(t *testing.T) {
	var p Payloads
	defer p.Close()
	if _, corrected, err := p.Measure(cascades(t)[5], func([]byte) error { return nil }); !corrected || err != nil {
		t.Errorf("corrected: %v, %v", corrected, err)
	}
}

// Servers before MySQL 9.6 do not log cascades, so replicas must execute the cascades themselves.
// The rewriter must therefore leave foreign key checks enabled.
func TestForeignKeyChecksStayEnabledIfSourceDoesNotLogCascades(t *testing.T) {
	var old []byte
	for event, err := range binlog.Events(cascades(t)[3]) {
		if err != nil {
			t.Fatal(err)
		}
		body := bytes.Clone(event.Body())
		if _, ok := readRowsHead(event); ok {
			body[6] &^= rowsCascades
		}
		old = binlog.AppendEvent(old, event.Header(), body, 0)
	}
	if _, ok := RewriteCascades(old); ok {
		t.Error("they were changed")
	}
}

// FuzzRewriteCascades checks that no input causes a panic or an endless loop. It also checks that a
// Corrector never changes the total size of the events, which would shift binary log positions.
func FuzzRewriteCascades(f *testing.F) {
	for _, b := range cascades(f) {
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		b = resealed(b)
		RewriteCascades(b)
		commit := binlog.AppendEvent(nil, binlog.Header{Type: binlog.XID}, make([]byte, 8), 0)
		if b = append(b, commit...); len(correct(t, b, len(b))) != len(b) {
			t.Error("the Corrector has changed the size")
		}
	})
}

// resealed returns the complete events at the start of b, with their checksums recomputed.
func resealed(b []byte) (events []byte) {
	for event := range binlog.LeadingEvents(b) {
		events = binlog.AppendEvent(events, event.Header(), event.Body(), 0)
	}
	return events
}

func TestForeignKeyChecksAreDisabledInDeletesSplitAcrossChunks(t *testing.T) {
	stream := func(flags ...byte) (b []byte) {
		for _, f := range flags {
			b = binlog.AppendEvent(b, binlog.Header{Type: binlog.DeleteRows}, []byte{6: f, 20: 1}, 0)
			b = binlog.AppendEvent(b, binlog.Header{Type: binlog.UpdateRows}, []byte{6: rowsCascades, 20: 1}, 0)
		}
		return b
	}
	logged, want := stream(0x10, 0x00, 0x11, 0x12, 0x10), stream(0x12, 0x00, 0x13, 0x12, 0x12)
	for size := 1; size <= len(logged); size++ {
		var m DeleteMarker
		var got []byte
		for part := range slices.Chunk(logged, size) {
			out, _ := m.Mark(part)
			got = append(got, out...)
		}
		if !bytes.Equal(got, want) || bytes.Equal(logged, want) {
			t.Fatalf("parts of %d bytes: got %x from %x", size, got, logged)
		}
	}
}

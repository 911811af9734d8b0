package journal

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/phxsql/phxsql/internal/harness/memlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/paxos"
)

// The scenarios in testdata/classifier check which values are valid. Commands:
//
//	epoch n=1 node=2             an Epoch value
//	txns e=1 node=2 gno=(5,6)    a Transactions value
//	chunk e=1 node=2 gno=5 at=0 len=4 size=9
//	noop
//	notice                       a value that holds no transaction
//	settings after=0 key=k value=v a change of the settings; without value the key is unset
//	state                        what the journal knows
//	settled                      the settings
func TestLogValuesAreClassifiedAsValidOrVoid(t *testing.T) {
	datadriven.Walk(t, "testdata/classifier", func(t *testing.T, path string) {
		l := memlog.New(t)
		j := New(l, Base{}, quiet())
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			if d.Cmd == "state" {
				return journalState(j)
			}
			if d.Cmd == "settled" {
				return formatSettings(j)
			}
			if d.Cmd == "noop" {
				l.Append(paxos.Entry{Kind: paxos.Noop})
			} else {
				l.Add(scenarioValue(t, d))
			}
			before := j.Counts()
			if err := j.WaitThrough(t.Context(), l.Chosen()); err != nil {
				t.Fatal(err)
			}
			return scenarioResult(before, j.Counts())
		})
	})
}

func scenarioValue(t *testing.T, d *datadriven.TestData) *entry.Value {
	v := &entry.Value{}
	var gnos []int
	var at, length, size int
	d.MaybeScanArgs(t, "n", &v.Epoch)
	d.MaybeScanArgs(t, "e", &v.Epoch)
	d.MaybeScanArgs(t, "node", &v.Node)
	d.MaybeScanArgs(t, "gno", &gnos)
	d.MaybeScanArgs(t, "at", &at)
	d.MaybeScanArgs(t, "len", &length)
	d.MaybeScanArgs(t, "size", &size)
	switch d.Cmd {
	case "epoch":
		v.Kind = entry.Epoch
	case "txns":
		v.Kind = entry.Transactions
		for _, n := range gnos {
			v.Txns = append(v.Txns, entry.Txn{GTID: memlog.GTID(int64(n)), Size: 10})
		}
		v.Events = make([]byte, 10*len(gnos))
	case "chunk":
		v.Kind = entry.Chunk
		v.Offset = uint64(at)
		v.Events = make([]byte, length)
		v.Last = at+length == size
		v.Txns = []entry.Txn{{GTID: memlog.GTID(int64(gnos[0])), Size: uint64(size)}}
	case "settings":
		var after int
		var key, value string
		d.ScanArgs(t, "after", &after)
		d.ScanArgs(t, "key", &key)
		c := entry.Change{After: uint64(after), By: "ann"}
		if d.HasArg("value") {
			d.ScanArgs(t, "value", &value)
			c.Set = map[string]string{key: value}
		} else {
			c.Unset = []string{key}
		}
		text, err := c.Encode()
		if err != nil {
			t.Fatal(err)
		}
		v.Kind, v.Events = entry.Settings, text
	case "notice":
		v.Kind, v.Events = 200, []byte("of a later version")
	default:
		t.Fatalf("unknown command %s", d.Cmd)
	}
	return v
}

func scenarioResult(a, b Counts) string {
	switch {
	case b.Settings > a.Settings:
		return "settings\n"
	case b.Notices > a.Notices:
		return "notice\n"
	case b.Void > a.Void:
		return "void\n"
	case b.Epochs > a.Epochs:
		return "epoch\n"
	case b.Repeated > a.Repeated:
		return "repeated\n"
	case b.Transactions > a.Transactions:
		return fmt.Sprintf("%d count\n", b.Transactions-a.Transactions)
	}
	return "nothing visible\n"
}

// formatSettings formats the settings in effect.
func formatSettings(j *Journal) string {
	s, _ := j.Settings()
	var b strings.Builder
	fmt.Fprintf(&b, "at %d\n", s.At)
	for _, key := range slices.Sorted(maps.Keys(s.Values)) {
		v := s.Values[key]
		fmt.Fprintf(&b, "%s %s %d %s\n", key, v.Value, v.Instance, v.By)
	}
	b.WriteString("changes")
	for _, c := range s.History {
		fmt.Fprintf(&b, " %d", c.Instance)
	}
	return b.String() + "\n"
}

func journalState(j *Journal) string {
	text := strings.ReplaceAll(j.Executed().String(), gtid.UUID{0xaa}.String(), "A")
	e := j.Epoch()
	return fmt.Sprintf("epoch %d of node %d at %d, executed %q, open chunk %v\n", e.Number, e.Node, e.Instance, text, j.classifier.open)
}

func TestReplicaResumesAtNewestCheckpointThatItHasReached(t *testing.T) {
	l := memlog.New(t)
	j := New(l, Base{}, quiet())
	l.Add(&entry.Value{Kind: entry.Epoch, Epoch: 1, Node: 1})
	const values = 200
	for n := int64(1); n <= values; n++ {
		l.Add(memlog.Transactions(1, 256<<10, n))
	}
	if err := j.WaitThrough(t.Context(), l.Chosen()); err != nil {
		t.Fatal(err)
	}
	if n := len(j.index.list); n < 10 || n > 20 {
		t.Errorf("%d checkpoints for 50 MiB", n)
	}
	for _, have := range []int64{0, 1, 17, 100, values} {
		set := &gtid.Set{}
		set.AddInterval(memlog.GTID(1).Source, gtid.Interval{First: 1, Last: have})
		c, _, _, err := j.start(set)
		if err != nil {
			t.Fatal(err)
		}
		next := paxos.Instance(have + 2) // instance of the first missing transaction
		if c.next > next || next-c.next > 17 || !set.ContainsSet(c.executed) {
			t.Errorf("with 1-%d begin at %d, the next one is at %d", have, c.next, next)
		}
	}
}

func TestCheckpointsUseBoundedMemory(t *testing.T) {
	var x index
	holes := &gtid.Set{}
	for n := int64(1); n < 20000; n += 2 {
		holes.Add(memlog.GTID(n))
	}
	x.add(checkpoint{next: 1, executed: &gtid.Set{}})
	for i := range 1000 {
		x.add(checkpoint{next: paxos.Instance(i + 2), executed: holes})
		if x.cost > maxIndexCost {
			t.Fatalf("cost %d after %d checkpoints", x.cost, i+1)
		}
	}
	if x.list[0].next != 1 || x.stride < 2 {
		t.Errorf("begins at %d, stride %d", x.list[0].next, x.stride)
	}
}

func TestReplicaCannotResumeFromTrimmedLog(t *testing.T) {
	l := memlog.New(t)
	j := New(l, Base{}, quiet())
	l.Add(&entry.Value{Kind: entry.Epoch, Epoch: 1, Node: 1})
	for n := int64(1); n <= 100; n++ {
		l.Add(memlog.Transactions(1, 1<<20, n))
	}
	if err := j.WaitThrough(t.Context(), l.Chosen()); err != nil {
		t.Fatal(err)
	}
	l.Trim(50)
	var trimmed *TrimmedError
	if _, _, _, err := j.start(&gtid.Set{}); !errors.As(err, &trimmed) || !trimmed.Missing.Contains(memlog.GTID(1)) {
		t.Errorf("start with nothing: %v", err)
	}
	if c, _, _, err := j.start(j.Executed()); err != nil || c.next < 50 {
		t.Errorf("start with everything: %d, %v", c.next, err)
	}
	// This replica lacks a trimmed transaction, but has later ones. It must therefore have executed
	// the transaction and lost only the GTID. The journal reports the lost GTID, and no error.
	hole := &gtid.Set{}
	hole.Add(memlog.GTID(7))
	set := j.Executed()
	set.Subtract(hole)
	if c, forgotten, _, err := j.start(set); err != nil || c.next < 50 || !forgotten.Equal(hole) {
		t.Errorf("start with a hole: %d, forgotten %v, %v", c.next, forgotten, err)
	}
}

func TestCommitConfirmationFailsAfterNewEpochBegins(t *testing.T) {
	l := memlog.New(t)
	j := New(l, Base{}, quiet())
	ctx, cancel := context.WithCancel(t.Context())
	follow := make(chan error, 1)
	go func() { follow <- j.Follow(ctx) }()
	l.Add(&entry.Value{Kind: entry.Epoch, Epoch: 4, Node: 1})
	i := l.Add(memlog.Transactions(4, 10, 1))
	if err := j.Confirm(t.Context(), 4, i); err != nil {
		t.Fatal(err)
	}
	if !j.AppliedBefore(4, nil) {
		t.Error("nothing is before the first epoch, yet a server lacks it")
	}
	i = l.Add(&entry.Value{Kind: entry.Epoch, Epoch: 5, Node: 2})
	if err := j.Confirm(t.Context(), 4, i); !errors.Is(err, ErrSuperseded) {
		t.Errorf("confirmed with %v", err)
	}
	if j.AppliedBefore(5, nil) || !j.AppliedBefore(5, j.Executed()) || j.AppliedBefore(4, j.Executed()) {
		t.Error("what must be applied before epoch 5 is not what was executed")
	}
	cancel()
	if err := <-follow; !errors.Is(err, context.Canceled) {
		t.Errorf("follow ended with %v", err)
	}
}

func TestUnreadableValueStopsTheJournal(t *testing.T) {
	l := memlog.New(t)
	j := New(l, Base{}, quiet())
	l.Append(paxos.Entry{Kind: paxos.Normal, Data: []byte{99}})
	if err := j.Follow(t.Context()); !errors.Is(err, entry.ErrMalformed) || j.Err() == nil {
		t.Errorf("follow ended with %v", err)
	}
}

func quiet() *slog.Logger { return slog.New(slog.DiscardHandler) }

// AppliedBefore reports whether a server with the given GTID set may accept writes in the given
// epoch. That requires two things: the epoch is the newest, and the set contains all valid
// transactions of earlier epochs.
func (j *Journal) AppliedBefore(epoch uint64, set *gtid.Set) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.classifier.epoch.Number == epoch && set.ContainsSet(j.before)
}

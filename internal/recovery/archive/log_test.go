package archive

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/phxsql/phxsql/internal/harness/memlog"
	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// script generates a log like those that masters write, and tracks which transactions are
// committed. A transaction is committed only if it comes from the master whose epoch is current at
// that log position. A transaction that is split into chunks commits with its last chunk.
type script struct {
	entries   []paxos.Entry
	committed []committedTxn
	epoch     uint64
	gno       int64
	clock     time.Time
	stepsBack bool // whether the clock is sometimes set back by up to a minute
}

type committedTxn struct {
	at   paxos.Instance
	gtid gtid.GTID
	time time.Time
}

var startTime = time.Date(2026, 12, 18, 10, 0, 0, 0, time.UTC)

func (s *script) next() paxos.Instance { return paxos.Instance(len(s.entries) + 1) }

func (s *script) add(v entry.Value) {
	s.entries = append(s.entries, paxos.Entry{Instance: s.next(), Kind: paxos.Normal, Data: v.Encode()})
}

// txn generates a transaction of the given size. Its commit time is usually later than the previous
// transaction's commit time.
func (s *script) txn(t *rapid.T, size int) (entry.Txn, []byte, time.Time) {
	s.gno++
	if s.stepsBack && rapid.IntRange(0, 9).Draw(t, "step back") == 0 {
		s.clock = s.clock.Add(-rapid.SampledFrom([]time.Duration{3 * time.Second, 8 * time.Second, time.Minute}).Draw(t, "step"))
	}
	s.clock = s.clock.Add(time.Duration(rapid.IntRange(-300, 2000).Draw(t, "later")) * time.Millisecond)
	g := gtid.GTID{Source: gtid.Source{UUID: gtid.UUID{0xaa}}, GNO: s.gno}
	b := binlog.AppendGTID(nil, binlog.Transaction{GTID: g, Length: 200}, 1, s.clock, 0)
	b = binlog.AppendEvent(b, binlog.Header{Type: binlog.Query, ServerID: 1}, make([]byte, size), 0)
	return entry.Txn{GTID: g, Size: uint64(len(b))}, b, s.clock
}

func (s *script) step(t *rapid.T) {
	switch kind := rapid.SampledFrom([]string{"epoch", "txns", "txns", "txns", "void", "chunks", "notice", "members"}).Draw(t, "kind"); kind {
	case "epoch":
		s.epoch++
		s.add(entry.Value{Kind: entry.Epoch, Epoch: s.epoch, Node: 1, ServerUUID: gtid.UUID{1}})
	case "txns", "void":
		v := entry.Value{Kind: entry.Transactions, Epoch: s.epoch, Node: 1}
		if kind == "void" {
			v.Node = 2
			defer func(stepsBack bool) { s.stepsBack = stepsBack }(s.stepsBack)
			s.stepsBack = false
		}
		for range rapid.IntRange(1, 4).Draw(t, "txns") {
			x, b, at := s.txn(t, 10)
			v.Txns, v.Events = append(v.Txns, x), append(v.Events, b...)
			if v.Node == 1 {
				s.committed = append(s.committed, committedTxn{s.next(), x.GTID, at})
			}
		}
		s.add(v)
	case "chunks":
		x, b, at := s.txn(t, 500)
		for from := 0; from < len(b); {
			to := min(len(b), from+rapid.IntRange(100, 400).Draw(t, "chunk"))
			s.add(entry.Value{Kind: entry.Chunk, Epoch: s.epoch, Node: 1, Txns: []entry.Txn{x}, Offset: uint64(from), Last: to == len(b), Events: b[from:to]})
			from = to
		}
		s.committed = append(s.committed, committedTxn{s.next() - 1, x.GTID, at})
	case "notice":
		s.add(entry.Value{Kind: entry.Event, Epoch: s.epoch, Node: 1, Events: []byte("{}")})
	case "members":
		s.entries = append(s.entries, paxos.Entry{Instance: s.next(), Kind: paxos.Membership, Data: []byte("{}")})
	}
}

func drawScript(t *rapid.T) *script {
	return (&script{clock: startTime, epoch: 1}).draw(t)
}

func (s *script) draw(t *rapid.T) *script {
	s.add(entry.Value{Kind: entry.Epoch, Epoch: 1, Node: 1, ServerUUID: gtid.UUID{1}})
	for range rapid.IntRange(1, 30).Draw(t, "steps") {
		s.step(t)
	}
	return s
}

// upTo is the naive model of a restore: it returns the committed transactions up to, but not
// including, the first transaction past the point in time m.
func (s *script) upTo(m RecoveryTarget) (set *gtid.Set, found bool) {
	set = &gtid.Set{}
	for _, c := range s.committed {
		if m.excludes(c.gtid, c.time) {
			return set, true
		}
		set.Add(c.gtid)
	}
	return set, false
}

// write archives the generated log as several uncoordinated writers would. Each object starts at a
// random position, so objects may overlap, but they leave no gap.
func (s *script) write(t *rapid.T, a *Archive, to Recipients) {
	done, clock := 0, Clock{}
	for done < len(s.entries) {
		from := rapid.IntRange(max(0, done-5), done).Draw(t, "from")
		till := rapid.IntRange(from+1, min(len(s.entries), from+12)).Draw(t, "till")
		var newest time.Time
		for _, e := range s.entries[:till] {
			at, err := LatestCommitTime(e)
			if err != nil {
				t.Fatal(err)
			}
			if at.After(newest) {
				newest = at
			}
		}
		for ; done < till; done++ {
			if err := a.RecordClockSteps(t.Context(), &clock, s.entries[done]); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := a.PutLog(t.Context(), s.entries[from:till], newest, to); err != nil {
			t.Fatal(err)
		}
	}
}

// executed returns the GTID set that a restore from the archive would produce. It reads the
// archived log through a journal.Journal, as the replication source of a follower does.
func executed(ctx context.Context, a *Archive, base journal.Base, m RecoveryTarget, keys Keys) (*gtid.Set, error) {
	v, err := a.Inventory(ctx)
	if err != nil {
		return nil, err
	}
	l := v.Log(ctx, base, m, keys)
	end, err := l.Advance(ctx)
	if err != nil {
		return nil, err
	}
	j := journal.New(l, base, slog.New(slog.DiscardHandler))
	if err := j.WaitThrough(ctx, end); err != nil {
		return nil, err
	}
	return j.Executed(), nil
}

// The archive yields exactly the transactions committed up to the point in time, regardless of how
// many writers there were and how its objects overlap. If a clock was set back, it refuses a time
// rather than omit a transaction from before that time.
func TestArchiveRestoresExactPointInTime(t *testing.T) {
	to, keys := testKeys(t)
	rapid.Check(t, func(t *rapid.T) {
		s, a := &script{clock: startTime, epoch: 1, stepsBack: rapid.Bool().Draw(t, "steps back")}, Of(newMemStore(), "CLUSTER")
		s.draw(t).write(t, a, to)
		current := Progress{Through: s.next() - 1, At: startTime.Add(time.Hour)}
		if err := a.PutCurrent(t.Context(), current); err != nil {
			t.Fatal(err)
		}
		var m RecoveryTarget
		switch rapid.IntRange(0, 2).Draw(t, "moment") {
		case 1:
			m.At = startTime.Add(time.Duration(rapid.IntRange(0, 30_000).Draw(t, "at")) * time.Millisecond)
			if len(s.committed) > 0 && rapid.Bool().Draw(t, "at a commit") {
				m.At = rapid.SampledFrom(s.committed).Draw(t, "commit").time
			}
		case 2:
			if len(s.committed) == 0 {
				return
			}
			m.Before = rapid.SampledFrom(s.committed).Draw(t, "before").gtid
		}
		want, _ := s.upTo(m)
		got, err := executed(t.Context(), a, journal.Base{Next: 1}, m, keys)
		omits := slices.ContainsFunc(s.committed, func(c committedTxn) bool { return !want.Contains(c.gtid) && !c.time.After(m.At) })
		if errors.Is(err, ErrClockStep) && omits {
			first := s.committed[slices.IndexFunc(s.committed, func(c committedTxn) bool { return !want.Contains(c.gtid) })]
			if advice := hint.Of(err); !strings.Contains(advice, "--before "+first.gtid.String()+" ") {
				t.Fatalf("%v: the hint is %q, want --before %v", m, advice, first.gtid)
			}
			return
		}
		if err != nil || !got.Equal(want) || omits {
			t.Fatalf("%v: got %v, %v, want %v", m, got, err, want)
		}
	})
}

// A deposed master's entry can reach the log long after its transactions were stamped.
func TestDeposedMasterCausesNoClockStep(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s, a := &script{clock: startTime}, Of(newMemStore(), "CLUSTER")
		for epoch := uint64(2); epoch > 0; epoch-- {
			x, b, _ := s.txn(t, 10)
			s.add(entry.Value{Kind: entry.Transactions, Epoch: epoch, Node: 1, Txns: []entry.Txn{x}, Events: b})
			s.clock = s.clock.Add(-time.Hour)
		}
		s.write(t, a, Recipients{})
		if v, err := a.Inventory(t.Context()); err != nil || len(v.clockSteps) > 0 {
			t.Fatalf("%+v, %v", v, err)
		}
	})
}

// If a log object is missing or damaged, restoring a point in time after that object fails, and
// restoring a point before it succeeds.
func TestRestoreRefusesGapsAndCorruption(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s, mem := drawScript(t), newMemStore()
		a := Of(mem, "CLUSTER")
		for n := range s.entries { // one object per entry, so every object is required
			if _, err := a.PutLog(t.Context(), s.entries[n:n+1], startTime, Recipients{}); err != nil {
				t.Fatal(err)
			}
		}
		spans, err := a.Spans(t.Context(), 1)
		if err != nil || len(spans) != len(s.entries) {
			t.Fatalf("%d spans, %v", len(spans), err)
		}
		hit := rapid.SampledFrom(spans).Draw(t, "hit")
		name := "CLUSTER/log/" + hit.name()
		gone := rapid.Bool().Draw(t, "gone")
		if gone {
			delete(mem.objects, name)
		} else {
			mem.objects[name] = mem.objects[name][:rapid.IntRange(0, len(mem.objects[name])-1).Draw(t, "cut")]
		}
		for _, c := range s.committed {
			want, _ := s.upTo(RecoveryTarget{Before: c.gtid})
			got, err := executed(t.Context(), a, journal.Base{Next: 1}, RecoveryTarget{Before: c.gtid}, Keys{})
			if (c.at >= hit.First && err == nil) || (c.at < hit.First && (err != nil || !got.Equal(want))) {
				t.Fatalf("before %v at %d with %d hit: got %v, %v", c.gtid, c.at, hit.First, got, err)
			}
		}
		_, err = executed(t.Context(), a, journal.Base{Next: 1}, RecoveryTarget{}, Keys{})
		var gap *GapError
		if last := hit.Last == s.next()-1; (!(gone && last) && err == nil) || (gone && !last && !errors.As(err, &gap)) {
			t.Fatalf("to the end: %v", err)
		}
	})
}

// A restore just after a mistake can name a transaction that is not archived yet. The error must not advise
// --latest, which would restore the mistake a moment later.
func TestRestoreBeforeUnarchivedTransactionAdvisesRepeating(t *testing.T) {
	s := &script{epoch: 1}
	a := Of(newMemStore(), "CLUSTER")
	s.add(entry.Value{Kind: entry.Epoch, Epoch: 1, Node: 1, ServerUUID: gtid.UUID{1}})
	if _, err := a.PutLog(t.Context(), s.entries, startTime, Recipients{}); err != nil {
		t.Fatal(err)
	}
	_, err := executed(t.Context(), a, journal.Base{Next: 1}, RecoveryTarget{Before: memlog.GTID(1)}, Keys{})
	if advice := hint.Of(err); !strings.Contains(advice, "repeat the command") || strings.Contains(advice, "--latest") {
		t.Errorf("%v; hint: %s", err, advice)
	}
}

// Restoring a point in time after the archive's last commit fails, unless the cluster is known to
// have been idle since that commit.
func TestRestoreToTimeAfterLastCommitRequiresIdleCluster(t *testing.T) {
	s := &script{epoch: 1}
	a := Of(newMemStore(), "CLUSTER")
	ctx := t.Context()
	s.add(entry.Value{Kind: entry.Epoch, Epoch: 1, Node: 1, ServerUUID: gtid.UUID{1}})
	if _, err := a.PutLog(ctx, s.entries, time.Time{}, Recipients{}); err != nil {
		t.Fatal(err)
	}
	at := RecoveryTarget{At: startTime.Add(time.Minute)}
	if _, err := executed(ctx, a, journal.Base{Next: 1}, at, Keys{}); err == nil {
		t.Error("restored a point in time that the archive does not cover")
	}
	for through, wantOK := range map[paxos.Instance]bool{1: true, 2: false} {
		if err := a.PutCurrent(ctx, Progress{Through: through, At: startTime.Add(time.Hour)}); err != nil {
			t.Fatal(err)
		}
		if _, err := executed(ctx, a, journal.Base{Next: 1}, at, Keys{}); (err == nil) != wantOK {
			t.Errorf("current through %d: %v", through, err)
		}
	}
}

// A reader must be able to continue if a writer merges log objects after the reader has listed
// them.
func TestLogIsReadableWhileItsObjectsAreMerged(t *testing.T) {
	s := &script{epoch: 1}
	a := Of(newMemStore(), "CLUSTER")
	ctx := t.Context()
	for n := range 9 {
		s.add(entry.Value{Kind: entry.Event, Events: []byte{byte(n)}})
		if _, err := a.PutLog(ctx, s.entries[n:], startTime, Recipients{}); err != nil {
			t.Fatal(err)
		}
	}
	l := inventory(t, a).Log(ctx, journal.Base{Next: 1}, RecoveryTarget{}, Keys{})
	spans, err := a.Spans(ctx, 1)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := a.PutLog(ctx, s.entries, startTime, Recipients{}); err != nil {
		t.Fatal(err)
	}
	for _, s := range spans {
		if err := a.DeleteLog(ctx, s); err != nil {
			t.Fatal(err)
		}
	}
	if end, err := l.Advance(ctx); end != 9 || err != nil {
		t.Fatalf("it ends at %d, %v", end, err)
	}
	for _, want := range []int{3, 8, 0} { // also read backward
		if e, err := l.Read(s.entries[want].Instance); err != nil || !slices.Equal(e.Data, s.entries[want].Data) {
			t.Errorf("instance %d: got %+v, %v", want+1, e, err)
		}
	}
}

// Objects of another cluster, and objects whose content does not match their name, are rejected.
func TestDecodeLogRejectsMismatchedObjects(t *testing.T) {
	s := &script{epoch: 1}
	for range 3 {
		s.add(entry.Value{Kind: entry.Event, Events: []byte("{}")})
	}
	b := encodeLog("A", s.entries)
	if _, err := decodeLog("A", Span{First: 1, Last: 3}, b); err != nil {
		t.Error(err)
	}
	for name, try := range map[string]func() ([]paxos.Entry, error){
		"another cluster":  func() ([]paxos.Entry, error) { return decodeLog("B", Span{First: 1, Last: 3}, b) },
		"other instances":  func() ([]paxos.Entry, error) { return decodeLog("A", Span{First: 2, Last: 4}, b) },
		"more than it has": func() ([]paxos.Entry, error) { return decodeLog("A", Span{First: 1, Last: 4}, b) },
		"bytes left over": func() ([]paxos.Entry, error) {
			return decodeLog("A", Span{First: 1, Last: 3}, append(slices.Clone(b), 0))
		},
	} {
		if _, err := try(); !errors.Is(err, ErrDamaged) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func FuzzDecodeLog(f *testing.F) {
	f.Add(encodeLog("A", []paxos.Entry{{Instance: 1, Kind: paxos.Normal, Data: []byte("x")}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		if entries, err := decodeLog("A", Span{First: 1, Last: 1}, b); err == nil && len(entries) != 1 {
			t.Error(fmt.Sprint(entries))
		}
	})
}

// The golden files pin version 1 of the object format, because later releases must be able to read
// existing archives.
func TestObjectFormatMatchesGoldenFiles(t *testing.T) {
	entries := []paxos.Entry{
		{Instance: 4711, Kind: paxos.Noop},
		{Instance: 4712, Kind: paxos.Normal, Data: []byte("a value")},
		{Instance: 4713, Kind: paxos.Membership, Data: []byte("{}")},
	}
	const path = "testdata/log-1.hex"
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if got := hex.EncodeToString(encodeLog("CLUSTER", entries)); got != strings.TrimSpace(string(want)) {
		t.Errorf("got %s, want %s", got, want)
	}
	at := time.Date(2026, 12, 18, 10, 42, 7, 123456000, time.UTC)
	span := Span{First: 4711, Last: 4713, Newest: at}
	if got := span.name(); got != "00000000000000004713-00000000000000004711-20261218T104207.123456Z" {
		t.Error(got)
	}
	c := FullBackup{Through: 9, Next: 7, Newest: at, Bytes: 1 << 30, ID: "ABCDEFGH"}
	if got := partName(c.name(), 3); got != "data/00000000000000000009-00000000000000000007-20261218T104207.123456Z-1073741824-ABCDEFGH.00000003" {
		t.Error(got)
	}
	// Objects sealed by earlier releases must remain readable.
	key, err := os.ReadFile("testdata/sealed-1.key")
	if err != nil {
		t.Fatal(err)
	}
	keys, err := ParseKeys(key)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"testdata/sealed-1.age", "testdata/sealed-1.none"} {
		b, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := openLog("CLUSTER", span, b, keys); err != nil || len(got.entries) != 3 || string(got.entries[1].Data) != "a value" {
			t.Errorf("%s: got %v, %v", name, got, err)
		}
	}
}

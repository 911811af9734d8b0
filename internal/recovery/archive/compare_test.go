package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// memberLog is a member's log for tests. It begins at log position 1, and all its entries are
// chosen.
type memberLog []paxos.Entry

func (l memberLog) First() paxos.Instance                            { return 1 }
func (l memberLog) Chosen() paxos.Instance                           { return paxos.Instance(len(l)) }
func (l memberLog) WaitChosen(context.Context, paxos.Instance) error { return nil }
func (l memberLog) Read(i paxos.Instance) (paxos.Entry, error)       { return l[i-1], nil }

// grow returns a copy of a generated log with more entries appended. Some of the new entries are
// unique to this branch of the history. The others are no-ops, which look the same on every branch.
func grow(t *rapid.T, s script, branch string) *script {
	s.entries, s.committed = slices.Clone(s.entries), nil
	for n := range rapid.IntRange(1, 8).Draw(t, "steps") {
		switch kind := rapid.IntRange(0, 3).Draw(t, "kind"); {
		case n == 0 || kind == 0:
			s.clock = s.clock.Add(time.Minute)
			x, b, _ := s.txn(t, 10)
			s.add(entry.Value{Kind: entry.Transactions, Epoch: s.epoch, Node: 1, Txns: []entry.Txn{x}, Events: b})
		case kind == 1:
			s.add(entry.Value{Kind: entry.Event, Events: fmt.Appendf(nil, `{"id":"%s%d"}`, branch, n)})
		default:
			s.entries = append(s.entries, paxos.Entry{Instance: s.next(), Kind: paxos.Noop})
		}
	}
	return &s
}

// branches returns two histories that share a common beginning. The clock of the second history may
// be ahead of or behind the clock of the first.
func branches(t *rapid.T) (common int, a, b memberLog, skew time.Duration) {
	s := script{clock: startTime, epoch: 1}
	s.add(entry.Value{Kind: entry.Epoch, Epoch: 1, Node: 1})
	s = *grow(t, s, "common")
	a = grow(t, s, "a").entries
	skew = rapid.SampledFrom([]time.Duration{time.Hour + time.Microsecond, -30 * time.Second}).Draw(t, "skew")
	s.clock = s.clock.Add(skew)
	return len(s.entries), a, grow(t, s, "b").entries, skew
}

// upload archives a log, starting at the given instance. If the last argument is false, upload
// omits the history fingerprints (see Anchor), as earlier releases did.
func upload(t *rapid.T, a *Archive, log memberLog, next paxos.Instance, anchors bool) {
	var current Progress
	for ; next <= log.Chosen(); next = current.End + 1 {
		current.End = min(log.Chosen(), next+paxos.Instance(rapid.IntRange(0, 3).Draw(t, "more")))
		var link Anchor
		if anchors {
			link, _ = AnchorAt(log, next-1)
			current.Anchor, _ = AnchorAt(log, current.End)
		}
		newest, _ := newestCommit(log, 1, current.End)
		_, err := a.PutLogAfter(t.Context(), link, log[next-1:current.End], newest, Recipients{})
		if err := errors.Join(err, a.PutCurrent(t.Context(), current)); err != nil {
			t.Fatal(err)
		}
	}
}

func TestCompareDetectsDivergedLogHistory(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		common, first, second, skew := branches(t)
		a, anchors := Of(newMemStore(), "C"), rapid.Bool().Draw(t, "anchors")
		archived := first[:rapid.IntRange(2, len(first)).Draw(t, "archived")]
		upload(t, a, archived, 1, anchors)
		check := func(log memberLog, want ...Relation) {
			if got, err := a.Compare(t.Context(), log); err != nil || !slices.Contains(want, got.Relation) {
				t.Fatalf("got %+v, %v, want one of %v", got, err, want)
			}
		}
		check(first, Prefix)
		check(archived[:len(archived)-1], Ahead)
		switch {
		case len(archived) <= common:
			check(second, Prefix)
		case len(archived) <= len(second) && !anchors && skew < 0:
			// Without fingerprints, Compare has only the commit times in the object names, and may
			// be unable to decide. The time in the first object's name may come from the part of
			// the log that both histories share.
			check(second, Diverged, Unverified)
		case len(archived) <= len(second):
			check(second, Diverged)
		default:
			check(second, Diverged, Ahead)
		}
	})
}

func TestRestoreRejectsArchiveThatMixesTwoLogHistories(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		common, first, second, _ := branches(t)
		read := func(a *Archive, backup Anchor) error {
			l := inventory(t, a).Log(t.Context(), journal.Base{Next: 1}, RecoveryTarget{}, Keys{})
			l.SetBackupAnchor(backup)
			_, err := l.Advance(t.Context())
			return err
		}
		cut := rapid.IntRange(common+1, min(len(first), len(second))).Draw(t, "cut")
		own, _ := AnchorAt(first, paxos.Instance(cut))
		foreign, _ := AnchorAt(second, paxos.Instance(cut))
		a := Of(newMemStore(), "C")
		upload(t, a, first[:cut], 1, true)
		if err := read(a, own); err != nil {
			t.Fatal(err)
		}
		if err := read(a, foreign); !errors.Is(err, ErrMixed) {
			t.Fatalf("a full backup of another history: %v", err)
		}
		upload(t, a, second, paxos.Instance(cut+1), true)
		if cut < len(second) && !errors.Is(read(a, Anchor{}), ErrMixed) {
			t.Fatal("spliced logs were accepted")
		}
	})
}

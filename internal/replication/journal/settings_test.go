package journal

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/phxsql/phxsql/internal/harness/memlog"
	"github.com/phxsql/phxsql/internal/replication/entry"
)

func addChange(t *testing.T, l *memlog.Log, after uint64, key, value string) {
	t.Helper()
	text, err := entry.Change{After: after, By: "ann", Set: map[string]string{key: value}}.Encode()
	if err != nil {
		t.Fatal(err)
	}
	l.Add(&entry.Value{Kind: entry.Settings, Node: 1, Events: text})
}

// Settings and their history survive trimming of the log.
func TestSettingsSurviveLogTrimming(t *testing.T) {
	l := memlog.New(t)
	l.Add(&entry.Value{Kind: entry.Epoch, Epoch: 1, Node: 1})
	addChange(t, l, 0, "log.keep", "1GiB")
	addChange(t, l, 2, "log.limit", "4GiB")
	l.Add(memlog.Transactions(1, checkpointBytes, 1))
	addChange(t, l, 3, "log.keep", "2GiB")
	l.Add(memlog.Transactions(1, checkpointBytes, 2))
	whole := New(l, Base{}, quiet())
	if err := whole.WaitThrough(t.Context(), l.Chosen()); err != nil {
		t.Fatal(err)
	}
	base, ok := whole.TrimPoint(4, 0)
	if !ok || base.Settings.At != 3 {
		t.Fatalf("cut at %d with settings of %d, %v", base.Next, base.Settings.At, ok)
	}
	var err error
	if base.Settings, err = DecodeSettings(base.Settings.Encode()); err != nil {
		t.Fatal(err)
	}
	l.Trim(base.Next)
	late := New(l, Base{}, quiet())
	_, changed := late.Settings()
	if err := late.Rebase(base, func() error { return nil }); err != nil {
		t.Fatal(err)
	}
	<-changed
	if err := late.WaitThrough(t.Context(), l.Chosen()); err != nil {
		t.Fatal(err)
	}
	want, _ := whole.Settings()
	got, _ := late.Settings()
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("behind the cut (-whole +behind):\n%s", d)
	}
	if got.At != 5 || len(got.History) != 3 {
		t.Errorf("newest at %d, %d changes", got.At, len(got.History))
	}
}

func TestSettingsKeepValuesWhenHistoryIsTruncated(t *testing.T) {
	s := &Settings{}
	s = s.with(1, entry.Change{Set: map[string]string{"first": "1"}})
	for i := 2; i <= maxHistory+7; i++ {
		s = s.with(s.At+1, entry.Change{After: uint64(s.At), Set: map[string]string{"k": fmt.Sprint(i)}})
	}
	if len(s.History) != maxHistory || s.Values["first"].Value != "1" || s.Values["k"].Value != fmt.Sprint(maxHistory+7) {
		t.Errorf("%d changes, %+v", len(s.History), s.Values)
	}
	if s.History[0].Instance != 8 {
		t.Errorf("the oldest change is at %d", s.History[0].Instance)
	}
}

func TestUnreadableSettingsStopTheJournal(t *testing.T) {
	l := memlog.New(t)
	l.Add(&entry.Value{Kind: entry.Settings, Node: 1, Events: []byte(`{"format":2}`)})
	if err := New(l, Base{}, quiet()).WaitThrough(t.Context(), 1); err == nil {
		t.Error("a change of a later format was skipped")
	}
}

func TestHistoryIsNotLoggedAgain(t *testing.T) {
	l := memlog.New(t)
	l.Add(&entry.Value{Kind: entry.Epoch, Epoch: 1, Node: 1})
	addChange(t, l, 0, "log.keep", "1GiB")
	var out strings.Builder
	j := New(l, Base{}, slog.New(slog.NewTextHandler(&out, nil)))
	l.Add(&entry.Value{Kind: entry.Epoch, Epoch: 2, Node: 2})
	if err := j.WaitThrough(t.Context(), l.Chosen()); err != nil {
		t.Fatal(err)
	}
	if got := out.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "epoch=2") {
		t.Errorf("the journal has logged:\n%s", got)
	}
}

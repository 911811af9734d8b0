package replicator

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/memlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// A new leader resumes at the latest checkpoint (Mark) of the current import, and ignores the
// checkpoints of earlier imports.
func TestCheckpointsOfOtherImportsAreIgnored(t *testing.T) {
	st := State{Host: "old", Port: 3306, File: "old.000001", Position: 4, Numbers: "a"}
	for text, want := range map[string]Mark{
		"": {Numbers: "a", File: "old.000001", Position: 4},
		`{"numbers":"b","number":9,"file":"old.000002","position":8}`: {Numbers: "a", File: "old.000001", Position: 4},
		`{"numbers":"a","number":9,"file":"old.000002","position":8}`: {Numbers: "a", Number: 9, File: "old.000002", Position: 8},
	} {
		s := &journal.Settings{Values: map[string]journal.Setting{journal.MarkKey: {Value: text}}}
		if got := st.mark(s); got != want {
			t.Errorf("%q: %+v, want %+v", text, got, want)
		}
	}
}

// An import setting that cannot be decoded counts as an active import, so that no member becomes
// the master.
func TestUnreadableStateCountsAsActiveImport(t *testing.T) {
	s := &journal.Settings{Values: map[string]journal.Setting{string(stateKey): {Value: "from a newer release"}}}
	if _, ok := ReadState(s); !ok {
		t.Error("an unreadable setting is treated as absent")
	}
	if _, ok := ReadState(&journal.Settings{}); ok {
		t.Error("an import is reported without the setting")
	}
}

// A second import is refused before the source is contacted, because a probe would end the running
// replication stream. The Replicator in this test has nothing but a journal.
func TestSecondImportIsRefusedBeforeProbingSource(t *testing.T) {
	s := &journal.Settings{Values: map[string]journal.Setting{string(stateKey): {Value: `{"host":"old","port":3306}`}}}
	f := &Replicator{node: &node{Options{Journal: journal.New(memlog.New(t), journal.Base{Settings: s}, slog.New(slog.DiscardHandler))}}}
	if _, err := f.onStart(t.Context(), 1, api.FollowStart{}); err == nil || !strings.Contains(err.Error(), "already replicates from old:3306") {
		t.Errorf("got %v", err)
	}
}

func TestAssignedGTIDsAreCounted(t *testing.T) {
	set, err := gtid.ParseSet(numbersText + ":1-77,22222222-1111-4111-8111-111111111111:1-5")
	if err != nil {
		t.Fatal(err)
	}
	if n := numbered(set, numbers(t)); n != 77 {
		t.Errorf("%d, want 77", n)
	}
	if n := numbered(&gtid.Set{}, numbers(t)); n != 0 {
		t.Errorf("%d for an empty set, want 0", n)
	}
}

// After a forced cut-over, the operator is told which part of the source's binary log may be
// missing.
func TestUnreadPartOfSourceBinlogIsDescribed(t *testing.T) {
	m := Mark{Numbers: numbersText, Number: 70, File: "old.000002", Position: 8}
	for set, want := range map[string]string{
		numbersText + ":1-70": "the source's binary log after old.000002:8",
		numbersText + ":1-77": "the source's binary log after old.000002:8, except its first 7 transactions",
	} {
		executed, err := gtid.ParseSet(set)
		if err != nil {
			t.Fatal(err)
		}
		if got := m.unread(executed); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

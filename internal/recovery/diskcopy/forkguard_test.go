package diskcopy

import (
	"testing"

	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

func TestForkRefusesBackupTargetOfOriginalCluster(t *testing.T) {
	k := &ForkGuard{o: ForkGuardOptions{Open: func(target string) (archive.Store, error) { return archive.Open(target, archive.Options{}) }}}
	for timeline, refused := range map[archive.Timeline]bool{
		{Cluster: "ORIGINAL", Number: 1}: true,
		{Cluster: "ORIGINAL", Number: 2}: true,
		{Cluster: "FORK", Number: 2}:     false,
	} {
		target := t.TempDir()
		store, err := k.o.Open(target)
		if err == nil {
			err = timeline.Register(t.Context(), store)
		}
		if err != nil {
			t.Fatal(err)
		}
		if err := k.checkNoOriginalBackups(t.Context(), target, []string{"ORIGINAL"}); (err != nil) != refused {
			t.Errorf("%s: %v", timeline.ID(), err)
		}
	}
}

func TestForkKnowsWhichPositionsItHasInherited(t *testing.T) {
	settings := new(journal.Settings)
	k := &ForkGuard{o: ForkGuardOptions{Settings: func() (*journal.Settings, <-chan struct{}) { return settings, nil }}}
	if k.Inherits(5) {
		t.Error("a cluster that is no fork has inherited a position")
	}
	k.pending.Store(new(pendingFork))
	if !k.Inherits(5) {
		t.Error("a pending fork has not inherited its log")
	}
	k.pending.Store(nil)
	settings.Values = map[string]journal.Setting{string(originalsKey): {Value: "ORIGINAL", Instance: 7}}
	for position, want := range map[paxos.Instance]bool{0: false, 5: true, 9: false} {
		if got := k.Inherits(position); got != want {
			t.Errorf("position %d is inherited: %v", position, got)
		}
	}
}

package diskcopy

import (
	"testing"

	"github.com/phxsql/phxsql/internal/recovery/archive"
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

package backup

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/recovery/archive"
)

// undeletable is a store that refuses every deletion.
type undeletable struct{ archive.Store }

func (undeletable) Delete(context.Context, string) error { return archive.ErrLocked }

func TestOverdueBackupIsReportedUntilItIsDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		target := backedUp(t, dir)
		for range 2 {
			_ = retry.Sleep(t.Context(), time.Minute)
			putFullBackup(t, target)
		}
		_ = retry.Sleep(t.Context(), 2*time.Hour)
		b := newSender(dir, target, &fakeLog{first: 1, end: 7, size: 10}, false)
		s := &session{b: b, config: b.o.Config(), archive: archive.Of(undeletable{open(t, target)}, "C")}
		v, err := s.sweep(t.Context(), time.Now())
		if err != nil {
			t.Fatal(err)
		}
		if got := b.Notices(); len(got) != 1 || got[0].Name != problem.BackupNotDeleted || !strings.Contains(got[0].Reason, v.FullBackups[0].ID) {
			t.Errorf("notices: %+v", got)
		}
		s.archive = archive.Of(open(t, target), "C")
		if _, err := s.sweep(t.Context(), time.Now()); err != nil || len(b.Notices()) > 0 {
			t.Errorf("after the deletion: %+v, %v", b.Notices(), err)
		}
	})
}

package backup

import (
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/recovery/archive"
)

// noticeLoss compares the full backups with those of the previous inventory. The caller holds surveying.
func (s *session) noticeLoss(listed []archive.FullBackup) {
	horizon := s.retention(s.b.now()).Horizon
	lost := slices.DeleteFunc(s.listed, func(c archive.FullBackup) bool {
		mayExpire := len(listed) > 0 && c.MayExpire(horizon)
		return mayExpire || slices.ContainsFunc(listed, func(other archive.FullBackup) bool { return other.ID == c.ID })
	})
	s.listed = slices.Clone(listed)
	if len(lost) == 0 {
		return
	}
	err := fmt.Errorf("full backups (%d) were deleted before they expired; noticed at %s", len(lost), s.b.now().UTC().Format("2006-01-02 15:04:05 UTC"))
	s.b.o.Logger.Warn("backups have disappeared", telemetry.KeyError, err)
	if !s.isBucket() {
		return // a directory has no versions to rescue, and counts as not mounted if it is empty
	}
	s.relocate.Store(true)
	s.b.mu.Lock()
	defer s.b.mu.Unlock()
	s.b.loss = failure{since: time.Now(), err: err}
}

// lossProblems reports the result of noticeLoss, even if another member has become the sender. The caller holds mu.
func (b *Backup) lossProblems() []api.Problem {
	if time.Since(b.loss.since) >= api.BackupLostFor {
		return nil
	}
	return []api.Problem{{
		Name: problem.BackupLost, Reason: b.loss.err.Error(),
	}}
}

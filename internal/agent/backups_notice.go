package agent

import (
	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/problem"
)

// notices returns a notice while backups are off. Only the master reports it, so that the status
// shows it once.
func (b *backups) notices(master bool) []api.Problem {
	if !master || b.config().Target != "" {
		return nil
	}
	return []api.Problem{{
		Name:   problem.BackupsOff,
		Reason: "backups are off, so a dropped table or a lost cluster cannot be restored",
		Hint:   "run 'phxsql backup key FILE', and then 'phxsql config set backup.public_key KEY backup.target TARGET'",
	}}
}

package agent

import (
	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/defects"
	"github.com/phxsql/phxsql/internal/platform/problem"
)

// releaseNotices reports an outdated or short-lived MySQL release. That depends only on the release, and
// not on the date.
func releaseNotices(m api.MemberStatus) []api.Problem {
	if m.Engine.PID == 0 {
		return nil
	}
	reason := defects.Outdated(m.Engine.Vendor, m.Engine.Version)
	if reason == "" {
		return nil
	}
	return []api.Problem{{Name: problem.EngineOutdated, Reason: reason}}
}

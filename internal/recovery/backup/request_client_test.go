package backup

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
)

func TestRequestWaitsOnlyForAHandOver(t *testing.T) {
	noSender, noFollower := api.Unavailable("no_backup_sender", "", ""), api.Refused("no_follower", "", "")
	follower := api.MemberStatus{Alive: true, State: api.StateFollower}
	copying := api.MemberStatus{Alive: true, State: api.StateMaster, Backup: &api.Backup{FullBackupProgress: &api.FullBackupProgress{}}}
	for name, c := range map[string]struct {
		refusal  error
		lasts    time.Duration
		members  []api.MemberStatus
		accepted bool
		waits    time.Duration
	}{
		"the role moves":                {noSender, time.Second, nil, true, time.Second},
		"no member takes the role":      {noSender, time.Hour, nil, false, handOverWait},
		"the master completes a backup": {noFollower, time.Hour, []api.MemberStatus{copying, follower}, true, time.Hour},
		"the follower cannot take over": {noFollower, time.Hour, []api.MemberStatus{follower}, false, handOverWait},
		"there is no follower":          {noFollower, time.Hour, []api.MemberStatus{copying}, false, 0},
		"there is no target":            {NoTarget(), time.Hour, []api.MemberStatus{follower}, false, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			send := func(context.Context) (api.BackupResult, error) {
				if time.Since(start) < c.lasts {
					return api.BackupResult{}, c.refusal
				}
				return api.BackupResult{Member: 2}, nil
			}
			status := func(context.Context) (api.Status, error) { return api.Status{Members: c.members}, nil }
			res, err := sendAfterHandOver(t.Context(), send, status)
			if (res.Member == 2) != c.accepted || errors.Is(err, c.refusal) == c.accepted || time.Since(start) != c.waits {
				t.Errorf("%s: got %+v, %v after %v", name, res, err, time.Since(start))
			}
		})
	}
}

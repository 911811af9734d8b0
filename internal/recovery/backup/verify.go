package backup

import (
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/rowdata"
)

// maxRestarts limits how often a requested test restore starts again after an interruption.
const maxRestarts = 3

// Verify requests a test restore, and returns the time of the request. That time identifies the
// request: the result appears in the backup status with the same time in
// api.Backup.Verification.Requested. Verify returns the zero time if this node is not the member
// that uploads the backups.
func (b *Backup) Verify() (time.Time, error) {
	if t := b.o.TestRestores; t.IsFollower != nil && !t.IsFollower() {
		return time.Time{}, api.Refused("no_follower", "only a follower runs test restores, and none is available",
			"see the members in 'phxsql status', or run 'phxsql restore' on another machine")
	}
	if err := b.checkSpace(); err != nil {
		return time.Time{}, api.Refused("no_room", err.Error(), hint.Of(err))
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.status == nil {
		return time.Time{}, nil
	}
	status := *b.status
	status.Verification = &api.BackupVerification{Requested: time.Now()}
	b.status = &status
	b.requests.add(requestSet{testRestore: true})
	return status.Verification.Requested, nil
}

// takeRequests removes and returns the pending requests for a full backup or a test restore. If a
// test restore was requested, it also returns the entry in the backup status that tracks this
// request.
func (b *Backup) takeRequests() (requestSet, *api.BackupVerification) {
	b.mu.Lock()
	defer b.mu.Unlock()
	asked := b.requests.get()
	b.requests.remove(asked)
	if !asked.testRestore {
		return asked, nil
	}
	return asked, b.status.Verification
}

// completeRequest puts the result of a requested test restore into the backup status. If the test
// restore was interrupted, the request is queued again instead, up to maxRestarts times.
func (s *session) completeRequest(request *api.BackupVerification, r testRestoreResult) {
	if request == nil {
		return
	}
	if r.interrupted() && s.restarts < maxRestarts {
		s.restarts++
		s.b.requests.add(requestSet{testRestore: true})
		return
	}
	s.restarts = 0
	s.b.updateStatus(func(st *api.Backup) {
		if st.Verification == request { // publish the result only if no newer request has replaced this request
			st.Verification = &api.BackupVerification{Requested: request.Requested, Ended: time.Now(), Rows: r.rows, Partial: r.partial,
				Defect: rowdata.Message(errorText(r.defect)), Error: rowdata.Message(errorText(r.err))}
		}
	})
}

package accountdiff

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/harness/exception"
)

// crossFault sends one statement of the test sequence while the master is changing. It then checks
// the grants and the open sessions. The caller must have opened the administrator's session.
func (r *runner) crossFault() error {
	admin := r.sessions[""]
	<-r.released
	time.Sleep(r.spread * time.Duration(r.seed%16) / 16)
	got := admin.cluster.query(r.ctx, r.during.text)
	<-r.ended
	r.running <- struct{}{}
	defer func() { <-r.running }()
	r.logf("-- %s of the master at %s", r.fault.Name, r.nodes[0])
	uncertain, err := r.replayInterrupted(admin, got)
	if err != nil {
		return err
	}
	for _, user := range slices.Sorted(maps.Keys(r.sessions)) {
		if err := r.resume(user); err != nil {
			return err
		}
	}
	if admin, err = r.session(""); err != nil {
		return err
	}
	if uncertain && r.compareGrants(admin) != nil {
		admin.stock.query(r.ctx, r.during.text)
	}
	return r.compareGrants(admin)
}

// replayInterrupted brings the stock server up to date after a statement was sent to the cluster
// during a change of master. The argument got is the cluster's response. If that response shows
// that the statement ran, replayInterrupted runs the statement on the stock server too, and
// compares the two outcomes. The result uncertain is true if the cluster closed the connection
// without saying whether the statement ran.
func (r *runner) replayInterrupted(admin *session, got outcome) (uncertain bool, err error) {
	switch {
	case got.says(errDeadlock, "phxsql") && !r.fault.Planned, got.says(errShutdown, "nothing was done"):
	case got.disconnected():
		uncertain = true
	case got.says(errUnknown, "do not repeat it") && !r.fault.Planned:
		got = outcome{}
		fallthrough
	default:
		return false, r.compare(r.during.describe(admin), got, admin.stock.query(r.ctx, r.during.text))
	}
	r.logf("%s -- %v", r.during.describe(admin), got)
	return uncertain, nil
}

// resume checks that a user's session has survived the change of master. The cluster may close the
// session only in the documented cases that package exception lists.
func (r *runner) resume(user string) error {
	s := r.sessions[user]
	probe := "DO 0"
	if s.cluster.failedCall { // only a statement that needs the transaction shows its loss
		probe = "COMMIT"
	}
	got := s.cluster.query(r.ctx, probe)
	if probe == "COMMIT" && !r.fault.Planned && got.says(errDeadlock, "phxsql") {
		r.allow(exception.PossibleTransaction)
		got = s.cluster.query(r.ctx, "DO 0")
	}
	renewed := !s.accountChanged && r.renewStockSession(s)
	nodeFailed := strings.HasPrefix(r.fault.Name, "kill") && s.address == r.nodes[0]
	switch {
	case got.err == nil && renewed:
		s.migrated = true
		return nil
	case got.err == nil:
		r.end(user) // the stock server has no session to compare it with
		return nil
	case got.disconnected() && !renewed:
		r.allow(exception.ChangedAccount)
	case got.disconnected() && !r.fault.Planned && (nodeFailed || s.usedRoutine):
		r.allow(exception.LostState)
	default:
		return fmt.Errorf("resume the session of %s at %s\n\tcluster: %v\n\tstock:   OK", s.user, s.address, got)
	}
	if !nodeFailed { // skip the clients of a failed node, because their connection IDs can be assigned again
		r.lostIDs = append(r.lostIDs, s.cluster.greeting.connectionID())
	}
	r.end(user)
	return nil
}

// renewStockSession replaces the connection to the stock server with a new connection that has the
// same account and roles. This imitates the cluster, where a session that has moved to a new master
// has the privileges of a new login. After a switchover, the new connection gets the roles that
// were active. After a failover, it gets the roles of the session's last SET ROLE. The result is
// false if the account or the roles cannot be restored.
func (r *runner) renewStockSession(s *session) bool {
	if s.user == administrator {
		return true // its privileges never change
	}
	if r.credentials[r.credentials.match(s.user)].current != s.password {
		return false // a failed login could lock the account
	}
	const identity = "SELECT CURRENT_USER()"
	before := s.stock.query(r.ctx, identity)
	roles, err := s.stock.value(r.ctx, "SELECT CURRENT_ROLE()")
	if !r.fault.Planned {
		roles = s.roles
	}
	s.stock.close()
	s.stock, _ = connect(r.ctx, r.stock, s.user, s.password)
	return err == nil && s.stock != nil && slices.Equal(before.rows, s.stock.query(r.ctx, identity).rows) &&
		(roles == "" || s.stock.query(r.ctx, "SET ROLE "+roles).err == nil)
}

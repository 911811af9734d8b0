package accountdiff

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/harness/exception"
)

// session is a pair of connections of one user, to the cluster and to the stock server.
type session struct {
	cluster, stock *client
	user, password string
	address        string // of the cluster's node
	roles          string // the argument of the last successful SET ROLE
	migrated       bool
	accountChanged bool // the account has changed since the login; see changedAccount
	usedRoutine    bool // the session has called a stored routine; see exception.LostState
}

func (s *session) close() {
	s.cluster.close()
	s.stock.close()
}

// runner executes one sequence.
type runner struct {
	Sequence
	*batch
	ctx         context.Context
	credentials credentials
	sessions    map[string]*session // by user; the administrator's key is empty
	logins      int
	lostIDs     []string // handshake IDs of the sessions that the fault has closed on surviving nodes
	result      Result

	grantedAdminOption bool // the sequence has granted a role WITH ADMIN OPTION
}

func (r *runner) logf(format string, args ...any) {
	r.result.Trace = append(r.result.Trace, fmt.Sprintf(format, args...))
}

func (r *runner) allow(e *exception.Kind) {
	r.logf("-- documented: %s", e)
	r.result.Exceptions.Add(e)
}

// compare returns an error if an action, such as a login or a statement, gave different rows or
// error codes on the cluster and on the stock server. Error messages may differ. If the
// outcomes match, compare adds the action to the trace.
func (r *runner) compare(action string, cluster, stock outcome) error {
	r.result.Comparisons++
	same := (cluster.err == nil) == (stock.err == nil) && cluster.code() == stock.code() &&
		sameRows(cluster.rows, stock.rows)
	if !same {
		return fmt.Errorf("%s\n\tcluster: %v\n\tstock:   %v", action, cluster, stock)
	}
	r.result.Exceptions.AddIf(!slices.Equal(cluster.rows, stock.rows), exception.EquivalentGrants)
	if fmt.Sprint(cluster.err) != fmt.Sprint(stock.err) {
		r.result.OtherMessages++
	}
	r.logf("%s -- %d", action, stock.code())
	return nil
}

// open logs in to both systems. Successive logins rotate through the cluster's nodes. The session is
// nil if the login has failed.
func (r *runner) open(user, password string) (*session, error) {
	r.logins++
	s := &session{user: user, password: password, address: r.nodes[(r.node+r.logins)%len(r.nodes)]}
	var got, want outcome
	s.cluster, got = connect(r.ctx, s.address, user, password)
	s.stock, want = connect(r.ctx, r.stock, user, password)
	err := r.compare(fmt.Sprintf("log in as %s with %q at %s", user, password, s.address), got, want)
	if err != nil || want.err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

// openAs logs in to both systems with the user's current password. An empty user means the
// administrator, whose login must succeed.
func (r *runner) openAs(user string) (*session, error) {
	if user != "" {
		return r.open(user, r.credentials[r.credentials.match(user)].current)
	}
	s, err := r.open(administrator, adminPassword)
	if s == nil && err == nil {
		err = fmt.Errorf("log in as %s: refused by both systems", administrator)
	}
	return s, err
}

// session returns the user's session, and opens it if necessary. The session is nil if the user
// cannot log in.
func (r *runner) session(user string) (s *session, err error) {
	if s = r.sessions[user]; s == nil {
		if s, err = r.openAs(user); s != nil {
			r.sessions[user] = s
		}
	}
	return s, err
}

func (r *runner) end(user string) {
	if s := r.sessions[user]; s != nil {
		s.close()
		delete(r.sessions, user)
	}
}

func (r *runner) query(s *session, text string) error {
	return r.compareAccess(s, s.user+": "+text, s.cluster.query(r.ctx, text), s.stock.query(r.ctx, text))
}

// compareAccess compares the outcomes of a statement on the cluster and on the stock server, for a
// statement that depends on the session's privileges. The outcomes may legitimately differ if the
// user has grants on two schema patterns whose order MySQL leaves undefined. In that case,
// compareAccess returns errUndefinedOrder instead of a difference.
func (r *runner) compareAccess(s *session, action string, cluster, stock outcome) error {
	err := r.compare(action, cluster, stock)
	denied := slices.Contains(accessDenied, cluster.code()) || slices.Contains(accessDenied, stock.code())
	if err != nil && (denied || strings.Contains(action, "SHOW DATABASES LIKE")) && r.hasEqualPatterns(s.user) {
		r.allow(exception.UndefinedOrder)
		return errUndefinedOrder
	}
	return err
}

func (r *runner) runSteps(steps []step) error {
	for _, s := range steps {
		if err := s.run(r); err != nil {
			return err
		}
	}
	return nil
}

// compareGrants compares SHOW GRANTS for all accounts of the sequence. These queries are left out
// of the trace; a difference is returned as an error.
func (r *runner) compareGrants(s *session) error {
	defer func(n int) { r.result.Trace = r.result.Trace[:n] }(len(r.result.Trace))
	for _, a := range r.accounts {
		if err := r.query(s, "SHOW GRANTS FOR "+a.String()); err != nil {
			return fmt.Errorf("at %s: %w", s.address, err)
		}
	}
	return nil
}

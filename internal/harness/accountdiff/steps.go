package accountdiff

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/phxsql/phxsql/internal/harness/exception"
)

// statement is a step that executes one statement.
type statement struct {
	user       string // empty for the administrator
	text       string
	form       form
	accounts   []account         // the accounts whose logins the statement can affect
	effect     func(credentials) // if not nil, is called when the statement has succeeded
	forbidden  bool              // the cluster must refuse the statement; see exception.ForbiddenGrant
	equivalent string            // if not empty, the stock server executes this text; see equivalents
}

func (st statement) describe(s *session) string {
	return fmt.Sprintf("%s, %v: %s", s.user, st.form, st.text)
}

func (st statement) run(r *runner) error {
	s, err := r.session(st.user)
	if s == nil {
		return err
	}
	s.usedRoutine = s.usedRoutine || st.form >= inDynamicRoutine
	got := s.cluster.send(r.ctx, st.form, st.text, r.seed)
	switch refused := got.err != nil && !got.disconnected(); {
	case got.says(errShutdown, "[lost_value]") && st.form == inDynamicRoutine && s.migrated && !r.fault.Planned:
		r.allow(exception.LostValueInRoutine)
		r.end(st.user)
		return st.run(r)
	case st.forbidden && !refused:
		return fmt.Errorf("%s\n\tcluster: %v\n\twant a refusal", st.describe(s), got)
	case st.forbidden && st.form < inDynamicRoutine && !strings.Contains(got.err.Error(), "(hint: "):
		return fmt.Errorf("%s\n\tcluster: %v\n\twant a hint", st.describe(s), got)
	case st.forbidden:
		r.allow(exception.ForbiddenGrant)
		return nil
	case st.equivalent != "" && st.form == inDynamicRoutine && got.code() == errAccessDenied && !got.says(errAccessDenied, "(hint: "):
		return fmt.Errorf("%s\n\tcluster: %v\n\twant a hint", st.describe(s), got)
	case st.equivalent != "" && st.form == inDynamicRoutine && refused:
		r.allow(exception.UntranslatedGrant)
		return nil
	}
	want := s.stock.send(r.ctx, st.form, cmp.Or(st.equivalent, st.text), r.seed)
	if err := r.compareAccess(s, st.describe(s), got, want); err != nil || want.err != nil {
		return err
	}
	st.record(r, s)
	if !st.outdatesCache(r) {
		return nil
	}
	admin, err := r.session("")
	if err != nil {
		return err
	}
	return r.query(admin, "FLUSH PRIVILEGES")
}

// outdatesCache reports whether the statement may leave MySQL's in-memory privilege cache
// inconsistent with the grant tables. The caller then runs FLUSH PRIVILEGES, so that later results
// do not depend on when the cache is reloaded. Without the flush, a concurrent sequence could cause
// the reload at any time, because MySQL reloads the cache after every failed account statement.
func (st statement) outdatesCache(r *runner) bool {
	switch {
	case strings.HasSuffix(st.text, " WITH ADMIN OPTION"):
		r.grantedAdminOption = true
	case strings.HasPrefix(st.text, "GRANT '"): // granting a role again drops its ADMIN OPTION, but only in the cache
		return r.grantedAdminOption
	case strings.HasPrefix(st.text, "RENAME USER"): // the cache keeps the grants sorted by the account's former host
		return true
	}
	// After REVOKE GRANT OPTION ON *.*, the cache still has the grant option for dynamic
	// privileges.
	return strings.Contains(st.text, "GRANT OPTION ON *.*")
}

// record updates the test's model of roles, passwords and sessions after a statement has succeeded.
func (st statement) record(r *runner, in *session) {
	if roles, ok := strings.CutPrefix(st.text, "SET ROLE "); ok {
		in.roles = roles
	}
	if st.effect != nil {
		st.effect(r.credentials)
	}
	for _, a := range st.accounts {
		if s := r.sessions[a.user]; s != nil {
			s.accountChanged = true
		}
	}
}

// probe is a step that compares what a user can do.
type probe struct {
	user      string
	reconnect bool
	queries   []string
}

func (p probe) run(r *runner) error {
	if p.reconnect {
		r.end(p.user)
	}
	s, err := r.session(p.user)
	for i := 0; s != nil && err == nil && i < len(p.queries); i++ {
		err = r.query(s, p.queries[i])
	}
	return err
}

// login is a step that opens a new session.
type login struct {
	user     string
	previous bool // use the password from before the last change
	discard  bool // close the new session, and keep the user's existing one
}

func (l login) run(r *runner) error {
	known := r.credentials[r.credentials.match(l.user)]
	if l.previous {
		known.current = known.previous
	}
	s, err := r.open(l.user, known.current)
	switch {
	case s == nil:
	case l.discard:
		s.close()
	default:
		r.end(l.user)
		r.sessions[l.user] = s
	}
	return err
}

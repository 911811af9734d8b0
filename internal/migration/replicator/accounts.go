package replicator

import (
	"context"
	"errors"
	"reflect"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/clients/accountadmin"
	"github.com/phxsql/phxsql/internal/migration/acl"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

func (m *mirror) registerAccounts() {
	m.sem, m.refused = make(chan struct{}, 1), map[string]error{}
	accountadmin.CallResetOfSource.Handle(m.o.Peers, m.onReset)
}

// denied reports whether err means that the import's account lacks the privilege to read a table of
// the source.
func denied(err error) bool {
	return wire.HasCode(err, wire.CodeTableAccessDenied, wire.CodeDatabaseAccessDenied)
}

// reconcileAccounts makes the imported accounts equal to the source's.
func (m *mirror) reconcileAccounts(ctx context.Context, s *mirrorSessions) (findings []acl.Finding, err error) {
	if err = m.readSourceAccounts(ctx, s); denied(err) {
		return []acl.Finding{{
			Name: "accounts_unread", What: "the source's accounts cannot be compared with the cluster's", Accounts: []string{err.Error()},
			Do: "GRANT SELECT ON mysql.* to the import's account", After: "repeat in the cluster what was changed on the source during the import",
		}}, nil
	}
	if err != nil {
		return nil, err
	}
	return m.reconciler.Run(ctx, s.job)
}

// readSourceAccounts fills in the source's side of the job. It also tells m.writers of changed accounts.
func (m *mirror) readSourceAccounts(ctx context.Context, s *mirrorSessions) (err error) {
	if s.job.Source, err = acl.Read(ctx, s.source); err != nil {
		return err
	}
	m.ignoreOwnLocks(s.job.Source)
	st, _ := m.state()
	if !st.LocksRequested && (s.cluster || reflect.DeepEqual(s.job.Source, m.observed)) {
		return nil
	}
	exemptions, err := acl.ReadExemptions(ctx, s.source, s.job.Source)
	if denied(err) && !st.LocksRequested {
		return nil // the accounts can still be copied, and a cut-over that needs these facts reports their lack
	}
	if err != nil {
		return err
	}
	m.writers.Observe(exemptions)
	m.observed = s.job.Source
	if st.LocksRequested {
		s.job.Fenced = exemptions.Accounts()
	}
	return nil
}

// executeAccount runs a statement such as CREATE USER or GRANT on all members. If their servers
// reject the statement, the error is an acl.Refusal, as acl.Job.Execute requires.
func (m *mirror) executeAccount(ctx context.Context, text string) error {
	err := m.executeMirrored(ctx, Statement{Text: text})
	if wire.IsServerError(err) {
		return acl.Refusal{Err: err}
	}
	return err
}

func (m *mirror) executeMirrored(ctx context.Context, s Statement) error {
	began := time.Now()
	defer func() { m.waited.Add(int64(time.Since(began))) }()
	return m.applier.execute(ctx, s)
}

// onReset handles 'phxsql account reset' during an import. It checks that the supplied password is
// valid for the named account on the source, and then sets the same password in the cluster. If the
// request matches several accounts, each is handled in this way.
func (m *mirror) onReset(ctx context.Context, _ paxos.NodeID, req api.ResetRequest) (res api.ResetResult, err error) {
	st, ok := m.state()
	if !ok {
		return res, errNotReplicating
	}
	var names []acl.Name
	user, host := req.Name()
	err = m.withNewConn(ctx, st, func(ctx context.Context, s *mirrorSessions) (err error) {
		if err := m.readSourceAccounts(ctx, s); err != nil {
			return err
		}
		if names, err = m.reconciler.SetPassword(ctx, s.job, acl.Name{User: user, Host: host}, req.Password); err != nil {
			return err
		}
		return m.reconcile(ctx, s, false) // reconcile now, so that the status reflects the reset
	})
	switch {
	case errors.Is(err, acl.ErrNoAccount):
		return res, api.NotFound("no_such_account", "the source server has no account "+req.Account,
			"while an import replicates, create accounts on the source")
	case errors.Is(err, acl.ErrWrongPassword):
		return res, api.Refused("wrong_password", "that is not the password of "+req.Account+" on the source server",
			"give the password that applications use; to change it, do so on the source first")
	case err != nil:
		return res, api.Unavailable("not_reset", "the password was not set: "+err.Error(), "see 'phxsql import status', and try again").Because(err)
	}
	var all []api.Account
	for _, name := range names {
		m.o.Logger.Info("source password set for account", telemetry.KeyName, name.String(), telemetry.KeyUser, req.By)
		all = append(all, api.Account{User: name.User, Host: name.Host})
	}
	return api.ResetResult{Account: all[0], Others: all[1:]}, nil
}

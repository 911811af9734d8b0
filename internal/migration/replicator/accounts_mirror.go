package replicator

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/remedy"
	"github.com/phxsql/phxsql/internal/migration/acl"
	"github.com/phxsql/phxsql/internal/migration/importer"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

const (
	// The interval between two reconciliations is mirrorIdleFactor times the duration of the last
	// reconciliation, but at least minMirrorInterval and at most maxMirrorInterval.
	minMirrorInterval, maxMirrorInterval = 2 * time.Second, time.Minute
	mirrorIdleFactor                     = 20
	// mirrorTimeout is the time limit for reconciling accounts and events while a command waits for
	// the result.
	mirrorTimeout = 30 * time.Second
	// maxNamed limits the number of accounts or events that a notice lists.
	maxNamed = 30

	// AcceptLockedAccounts allows a cut-over even if some accounts cannot log in afterward.
	AcceptLockedAccounts = "locked_accounts"
)

// mirror periodically reconciles the cluster with the source. It copies the source's accounts to
// the cluster, and enables or disables each scheduled event to match the source. Replication alone
// is not enough: the effect of account statements depends on the MySQL version (see package acl),
// and the initial copy creates every event as disabled.
type mirror struct {
	*node
	account *sourceAccount
	applier *applier

	writers acl.Watch

	waited atomic.Int64 // nanoseconds spent executing statements in the cluster; left out of the duration that determines the next interval

	sem          chan struct{} // held while a reconciliation runs; guards the next four fields
	reconciler   acl.Reconciler
	observed     []acl.Account    // the source's accounts when they were last passed to writers
	refused      map[string]error // errors of rejected ALTER EVENT statements, by statement text
	sawScheduler bool             // false if the last reconciliation found the source's event scheduler off while the source was writable

	mu       sync.Mutex
	findings []acl.Finding // findings of the last reconciliation
	events   []api.Problem
}

// notices returns the problems that need attention before the cut-over.
func (m *mirror) notices() []api.Problem {
	m.mu.Lock()
	defer m.mu.Unlock()
	var all []api.Problem
	for _, f := range m.findings {
		all = append(all, notice(f.Name, f.What, f.Accounts, f.Do))
	}
	return append(all, m.events...)
}

func (m *mirror) setFindings(findings []acl.Finding, events []api.Problem) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.findings, m.events = findings, events
}

func (m *mirror) lastFindings() []acl.Finding {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.findings
}

func notice(name, what string, objects []string, do string) api.Problem {
	return api.Problem{Name: name, Reason: what + ": " + display.List(objects, maxNamed), Hint: do}
}

// isClusterQuery returns 1 if a server is a member of a cluster.
const isClusterQuery = "SELECT COUNT(*) > 0 FROM mysql.user WHERE user = '" + sqladmin.AgentUser + "'"

// mirrorSessions holds the source and local sessions of one reconciliation.
type mirrorSessions struct {
	source, local *sql.Conn
	cluster       bool // the source is a member of another cluster
	job           acl.Job
}

// withSessions opens a session on the source and a session on this node's server, and passes them
// to the callback. Only one reconciliation runs at a time.
func (m *mirror) withSessions(ctx context.Context, creds login, src *source, do func(*mirrorSessions) error) error {
	select {
	case m.sem <- struct{}{}:
		defer func() { <-m.sem }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	var s mirrorSessions
	var err error
	if s.source, err = src.db.Conn(ctx); err != nil {
		return fmt.Errorf("connect to the source server: %w", err)
	}
	defer s.source.Close()
	if _, err := s.source.ExecContext(ctx, table.Settings+", autocommit = 1 /*!80030 , show_gipk_in_create_table_and_information_schema = ON */"); err != nil {
		return fmt.Errorf("prepare a session of the source server: %w", err)
	}
	own, end, err := m.o.Server.Session(ctx)
	if err != nil {
		return err
	}
	defer end()
	imported, err := importer.ReadImported(ctx, own)
	if err != nil {
		return err
	}
	err = s.source.QueryRowContext(ctx, isClusterQuery).Scan(&s.cluster)
	if err != nil && !denied(err) {
		return fmt.Errorf("read the source server's accounts: %w", err)
	}
	s.local, s.job = own, acl.Job{Cluster: own, Execute: m.executeAccount, ID: imported.ID, Copied: imported.Accounts,
		Password: creds.Password, Replicated: s.cluster}
	if s.job.ID == "" { // replication was started without a copy
		s.job.ID = "replication"
	}
	return do(&s)
}

// withNewConn opens a new connection to the source, and calls the given function with a session on
// the source and a session on this node's server. The time limit is mirrorTimeout.
func (m *mirror) withNewConn(ctx context.Context, st State, do func(context.Context, *mirrorSessions) error) error {
	ctx, cancel := context.WithTimeout(ctx, mirrorTimeout)
	defer cancel()
	creds, err := m.account.login(st)
	if err != nil {
		return err
	}
	src, err := openSource(creds)
	if err != nil {
		return err
	}
	defer src.close()
	return m.withSessions(ctx, creds, src, func(s *mirrorSessions) error { return do(ctx, s) })
}

// start reconciles periodically in the background. The returned function stops the goroutine and
// waits for it.
func (m *mirror) start(ctx context.Context, creds login) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		src, err := openSource(creds)
		if err != nil {
			return // the replication stream reports this error
		}
		defer src.close()
		for pause, lastLogged := time.Duration(0), ""; retry.Sleep(ctx, pause) == nil; {
			began := time.Now()
			err := m.withSessions(ctx, creds, src, func(s *mirrorSessions) error { return m.reconcile(ctx, s, false) })
			if err != nil && ctx.Err() == nil && err.Error() != lastLogged {
				lastLogged = err.Error()
				m.o.Logger.Warn("accounts and events not reconciled", telemetry.KeyError, err, telemetry.KeyHint, "retried automatically")
			}
			pause = min(max(mirrorIdleFactor*(time.Since(began)-time.Duration(m.waited.Swap(0))), minMirrorInterval), maxMirrorInterval)
		}
	})
	return func() { cancel(); running.Wait() }
}

// reconcile makes the cluster's accounts and scheduled events match the source's, and stores the
// problems that it finds. The last argument is true for the call during the cut-over, when the
// cluster has applied the source's last transaction.
func (m *mirror) reconcile(ctx context.Context, s *mirrorSessions, final bool) error {
	events, err := m.reconcileEvents(ctx, s, final)
	if err != nil {
		return err
	}
	findings, err := m.reconcileAccounts(ctx, s)
	if err == nil {
		m.setFindings(findings, events)
	}
	return err
}

// checkAccounts brings the cluster's accounts and scheduled events up to date with the source. It
// then refuses the cut-over if some accounts would be unable to log in afterward. It runs while the
// source is still writable, so that little remains to be reconciled once writes are blocked.
func (m *mirror) checkAccounts(ctx context.Context, st State, accept []string) error {
	err := m.withNewConn(ctx, st, func(ctx context.Context, s *mirrorSessions) error {
		m.reconciler.Retry()
		clear(m.refused)
		return m.reconcile(ctx, s, false)
	})
	if err != nil {
		return api.Refused(problem.NotReconciled, "accounts and events cannot be compared with the source's: "+err.Error(),
			"see 'phxsql import status', and try again").Because(err)
	}
	if reason, do := lockedOut(m.lastFindings(), accept); reason != "" {
		return api.Refused(AcceptLockedAccounts, reason, do)
	}
	return nil
}

// lockedOut returns the reason and the remedy for the findings about accounts that prevent a
// cut-over. The reason is empty if there are no such findings, or if the operator has accepted
// them.
func lockedOut(findings []acl.Finding, accept []string) (reason, do string) {
	var reasons, remedies []string
	for _, f := range findings {
		if f.Blocks && !slices.Contains(accept, AcceptLockedAccounts) && !slices.Contains(accept, f.Name) {
			n := notice(f.Name, f.What, f.Accounts, f.Do)
			reasons, remedies = append(reasons, n.Reason), append(remedies, n.Hint)
		}
	}
	return strings.Join(reasons, "; "), strings.Join(append(remedies, "to cut over without them: phxsql import finish --accept "+AcceptLockedAccounts), "; ")
}

// handover describes what happens to accounts and events when an import ends.
type handover struct {
	notices []api.Problem
	// apply adds the required changes to the settings update that ends the import.
	apply func(now *journal.Settings, c *entry.Change) error
}

// synchronize makes the cluster's accounts and scheduled events match the source's for the last
// time, during the cut-over. The parameter stopped is true if the source no longer accepts writes.
func (m *mirror) synchronize(ctx context.Context, st State, stopped bool) (handover, error) {
	err := m.withNewConn(ctx, st, func(ctx context.Context, s *mirrorSessions) error { return m.reconcile(ctx, s, true) })
	if reason, do := lockedOut(m.lastFindings(), st.Accept); err == nil && reason != "" && !st.Force {
		err = api.Refused(AcceptLockedAccounts, reason, do)
	}
	if err != nil && !st.Force {
		return handover{}, err
	}
	return m.handOver(ctx, stopped, err), nil
}

// withoutSource replaces synchronize in a forced cut-over whose source is unreachable. The accounts
// and scheduled events stay as they were last copied. The operator is warned that later changes on
// the source may be missing.
func (m *mirror) withoutSource(ctx context.Context) handover {
	return m.handOver(ctx, true, errors.New("it cannot be reached"))
}

// handOver decides whether the imported scheduled events run after the cut-over, and collects the
// notices about accounts and events for the operator. The parameter failed is the error of the
// final attempt to copy accounts and events from the source, or nil.
func (m *mirror) handOver(ctx context.Context, stopped bool, failed error) handover {
	h := m.handOverEvents(ctx, stopped)
	for _, a := range m.lastFindings() {
		h.notices = append(h.notices, notice(a.Name, a.What, a.Accounts, a.After))
	}
	for _, n := range m.notices() {
		if n.Name == problem.EventsDiffer {
			h.notices = append(h.notices, n)
		}
	}
	if failed != nil {
		h.notices = append(h.notices, api.Problem{
			Name: problem.NotReconciled, Reason: "the latest changes of accounts and events on the source may be missing: " + failed.Error(),
			Hint: remedy.Of(problem.NotReconciled, remedy.English),
		})
	}
	return h
}

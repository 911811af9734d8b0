package importer

import (
	"context"
	"slices"

	"github.com/phxsql/phxsql/internal/migration/acl"
	"github.com/phxsql/phxsql/internal/migration/hosting"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/problem"
)

// ExemptWriters lists what can write to a MySQL server in spite of read_only, except for the
// service that runs it. If the account may not find that out, the only element says so.
func ExemptWriters(ctx context.Context, server table.Queryer, service hosting.Service, watch *acl.Watch) ([]acl.Writer, error) {
	var e acl.Exemptions
	accounts, err := acl.Read(ctx, server)
	if err == nil {
		e, err = acl.ReadExemptions(ctx, server, accounts)
	}
	if wire.HasCode(err, denied...) {
		return []acl.Writer{{Name: problem.ReadOnlyExempt, Text: "possibly any account (" + err.Error() + ")"}}, nil
	}
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(watch.Writers(e), func(w acl.Writer) bool { return w.LocalRoot && service != hosting.None }), nil
}

// StopExemptHint returns the instruction that stops the writers that ExemptWriters lists.
func StopExemptHint(service hosting.Service) string {
	return "lock the accounts on the source with ALTER USER ... ACCOUNT LOCK (they stay unlocked in the cluster), end their sessions with " +
		service.Kill() + ", and for events " + service.Set("event_scheduler", "OFF")
}

// fencing reports what the operator must do at the cut-over if the import's account may not make
// the source server read-only.
func (c *checker) fencing(ctx context.Context) error {
	have, err := globalPrivileges(ctx, c.conn)
	if err != nil || c.facts.CopyOnly || c.member || have["ALL PRIVILEGES"] || have["SUPER"] || have["SYSTEM_VARIABLES_ADMIN"] {
		return err
	}
	writers, err := ExemptWriters(ctx, c.conn, c.service, new(acl.Watch))
	var texts []string
	for _, w := range writers {
		if !w.LocalRoot && !w.Running {
			texts = append(texts, w.Text)
		}
	}
	c.report.addFor(texts, Finding{
		Name: problem.ReadOnlyExempt, Severity: Warning,
		What: "writers that read_only does not stop, because of SUPER or CONNECTION_ADMIN; the cut-over is refused until each is stopped or accepted",
		Do:   "only when 'phxsql import finish' asks for it, " + StopExemptHint(c.service),
	})
	return err
}

// unloggedSessions reports that a hosted service turns the binary log off in its own sessions.
func (c *checker) unloggedSessions(ctx context.Context) error {
	if c.facts.CopyOnly || c.member {
		return nil
	}
	var a Activity
	if err := a.readSessions(ctx, c.conn, true); err != nil && !wire.IsServerError(err) {
		return err
	}
	if !a.Observed || a.Undigested > 0 {
		c.report.add(Finding{
			Name: problem.UnloggedUnchecked, Severity: Note,
			What: "the Performance Schema does not show whether sessions set sql_log_bin, so the cut-over refuses while large tables are written",
			Do:   "turn on its statement digests; or, if no session sets sql_log_bin, add --accept " + problem.UnloggedUnchecked + " to 'phxsql import finish'",
		})
	}
	if c.service != hosting.None && (a.Switches > 0 || a.Unlogged > 0) {
		c.report.add(Finding{
			Name: problem.UnloggedWrites, Severity: Note, What: "sessions on the source server set sql_log_bin, which can make the cut-over refuse",
			Do: "if only the service's own sessions do that, add --accept " + problem.UnloggedWrites + " to 'phxsql import finish'",
		})
	}
	return nil
}

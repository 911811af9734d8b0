package importer

import (
	"context"
	"errors"

	"github.com/phxsql/phxsql/internal/migration/acl"
)

// accounts reports the accounts that will behave differently in the cluster than on the source
// server. It then checks the scheduled events.
func (c *checker) accounts(ctx context.Context) error {
	source, self, err := readAccounts(ctx, c.conn)
	if err != nil {
		return err
	}
	source = c.source.selectAccounts(source, c.objects)
	job := acl.Job{Source: source}
	if !c.facts.CopyOnly {
		job.Self = self
	}
	if c.target != nil {
		imported, err := ReadImported(ctx, c.target.db)
		if err != nil {
			return err
		}
		job.Cluster = c.target.db
		job.ID = imported.ID
		job.Copied = imported.Accounts
	}
	c.primaryGrants(source)
	c.passwordAges(source)
	findings, err := acl.Examine(ctx, job)
	if err != nil {
		return err
	}
	if !c.facts.CopyOnly {
		findings = append(findings, acl.Forwarded(source, c.facts.Members)...)
	}
	for _, f := range findings {
		c.accountFinding(f)
	}
	return errors.Join(c.lostPrivileges(ctx, source), c.events(ctx))
}

// passwordAges reports the passwords that would stay valid for longer than on the source.
func (a *assessment) passwordAges(source []acl.Account) {
	var names []string
	for _, account := range source {
		if account.Imports() && account.Expires && !account.Expired && !account.Locked {
			names = append(names, account.String())
		}
	}
	a.report.addFor(names, Finding{Name: "password_age", Severity: Blocker, What: "the lifetime of these accounts' passwords starts again in the cluster",
		Do: a.worded("accept this; to expire one sooner, run ALTER USER ... PASSWORD EXPIRE after the cut-over")})
}

// lostPrivileges reports accounts with privileges that clients of a cluster cannot have.
func (c *checker) lostPrivileges(ctx context.Context, source []acl.Account) error {
	rows, err := c.list(ctx, "SELECT user, host FROM mysql.proxies_priv")
	if err != nil {
		return err
	}
	proxies := map[acl.Name]bool{}
	for _, r := range rows {
		proxies[acl.Name{User: r[0], Host: r[1]}] = true
	}
	var names []string
	for _, a := range source {
		if a.Imports() && !a.Locked && (proxies[a.Name] || a.HasGlobal("SUPER", "FILE", "SHUTDOWN")) {
			names = append(names, a.String())
		}
	}
	if len(names) > 0 {
		c.report.add(Finding{
			Name: "fewer_privileges", Severity: Warning, What: "accounts with SUPER, FILE, SHUTDOWN or PROXY, which clients of a cluster cannot have",
			Do: "no action is needed, unless applications depend on these privileges",
		}.withObjects(names))
	}
	return nil
}

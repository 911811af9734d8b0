package importer

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/phxsql/phxsql/internal/migration/acl"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/problem"
)

// accounts creates the source's accounts in the cluster. It returns the accounts that stay locked
// until they are given a password.
func (m *objectCreator) accounts(ctx context.Context, objects []Object) (locked []string, err error) {
	job := acl.Job{ID: m.record.Source}
	for _, o := range objects {
		var a sourceAccount
		if err := json.Unmarshal([]byte(o.Text), &a); err != nil {
			return nil, fmt.Errorf("decode account %s@%s: %w", o.Name, o.Schema, err)
		}
		job.Source = append(job.Source, a.Account)
		if a.Self {
			job.Self = a.Name
		}
	}
	var findings []acl.Finding
	err = m.to.Retry(ctx, "create accounts", func(conn *sql.Conn) (err error) {
		if job.Copied, err = m.claimAccounts(ctx, conn, job.Source); err != nil {
			return err
		}
		job.Cluster, job.Execute = conn, func(ctx context.Context, statement string) error {
			_, err := conn.ExecContext(ctx, statement)
			if err != nil && ctx.Err() == nil && !isTransient(err) {
				return acl.Refusal{Err: err}
			}
			return err
		}
		findings, err = new(acl.Reconciler).Run(ctx, job)
		return err
	})
	for _, f := range findings {
		switch f.Name {
		case problem.PasswordNeeded:
			locked = f.Accounts
		case problem.AccountsDiffer:
			for _, text := range f.Accounts {
				m.failed = append(m.failed, "account "+text)
			}
		}
	}
	return locked, err
}

// claimAccounts notes in the import's Record which accounts the copy is about to create. It leaves
// out accounts that already exist in the cluster. The returned map tells, for each source account,
// whether the Record now lists it as created by the import.
func (m *objectCreator) claimAccounts(ctx context.Context, conn *sql.Conn, source []acl.Account) (map[acl.Name]bool, error) {
	existing, err := table.Strings(ctx, conn, "SELECT user, host FROM mysql.user")
	if err != nil {
		return nil, err
	}
	copied := map[acl.Name]bool{}
	for _, a := range source {
		_, recorded := m.record.created[accountID(a.Name)]
		if !recorded && a.Imports() && !slices.ContainsFunc(existing, func(r []string) bool { return r[0] == a.User && r[1] == a.Host }) {
			if err := m.record.put(ctx, conn, accountID(a.Name), ""); err != nil {
				return nil, err
			}
			recorded = true
		}
		copied[a.Name] = recorded
	}
	return copied, nil
}

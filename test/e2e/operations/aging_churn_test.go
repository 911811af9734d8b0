package operations

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// connectOnce runs a statement in a new connection to some node.
func (a *aging) connectOnce(user, password, text string) {
	db := fixture.OpenAs(a.T, a.cluster.Nodes[a.IntN(len(a.cluster.Nodes))].RW, user, password)
	_, err := db.ExecContext(a.ctx, text)
	fixture.NoError(a.T, errors.Join(err, db.Close()))
}

func (a *aging) churnConnections(n int) {
	for range n {
		a.connectOnce(a.cluster.User, a.cluster.Password, "SET NAMES utf8mb4; SELECT 1 AS "+a.unique("page"))
	}
}

// churnAccounts is like a secrets manager that gives each job its own account.
func (a *aging) churnAccounts(n int) {
	for range n {
		user, password := a.unique("job"), a.unique("secret")
		a.exec(fmt.Sprintf("CREATE USER %s IDENTIFIED BY '%s'", user, password), "GRANT SELECT ON shop.* TO "+user)
		a.connectOnce(user, password, "SELECT COUNT(*) FROM shop.orders")
		a.exec("DROP USER " + user)
	}
}

// churnPrograms is like a series of migrations, each with a procedure and a table that it drops again.
func (a *aging) churnPrograms(n int) {
	for i := range n {
		var assignments []string
		for range 10 {
			assignments = append(assignments, a.unique("@step")+" = 1")
		}
		procedure := a.unique("shop.migrate")
		a.exec("CREATE PROCEDURE "+procedure+"() SET "+strings.Join(assignments, ", "), "DROP PROCEDURE "+procedure)
		if i%10 == 0 {
			table := a.unique("shop.staging")
			a.exec("CREATE TABLE "+table+" (id INT PRIMARY KEY)", "INSERT INTO "+table+" VALUES (1)", "DROP TABLE "+table)
		}
	}
}

func (a *aging) switchTo(n *drill.Node) {
	fixture.NoError(a.T, drill.Eventually(a.ctx, func() error { // it is refused until the target has caught up
		if fixture.Master(a.T, a.cluster, a.ctx) == n {
			return nil
		}
		_, err := a.cluster.Run(a.ctx, "switchover", "--to", fmt.Sprint(n.ID))
		return err
	}))
}

// crashMaster kills only mysqld, which keeps its agent and that agent's sessions.
func (a *aging) crashMaster() {
	master := fixture.Master(a.T, a.cluster, a.ctx)
	fixture.NoError(a.T, master.KillServer())
	fixture.NoError(a.T, drill.Eventually(a.ctx, func() error { return a.cluster.MasterBesides(a.ctx, master) }))
	fixture.NoError(a.T, a.cluster.WaitHealthy(a.ctx))
}

// backupMember sends the backups. It is a follower whenever the drill takes one.
const backupMember = 2

// backupCost is what the bucket has received during a full backup.
type backupCost struct {
	requests int64
	took     time.Duration
}

// backUp takes a full backup when no other is running, because a request would join that one.
func (a *aging) backUp() backupCost {
	a.awaitBackup(time.Time{})
	before, began := a.requests.Load(), time.Now()
	fixture.NoError(a.T, drill.Eventually(a.ctx, func() error { // it is refused until the answering node knows the sender
		_, err := api.StartBackup.Call(a.ctx, a.cluster.API(), api.BackupRequest{By: "aging"})
		return err
	}))
	a.awaitBackup(began)
	return backupCost{a.requests.Load() - before, time.Since(began)}
}

// awaitBackup waits until only backupMember sends backups, has a full backup from after the given time, and is taking none.
func (a *aging) awaitBackup(after time.Time) {
	fixture.NoError(a.T, drill.Eventually(a.ctx, func() error {
		status, err := a.cluster.Status(a.ctx)
		if err != nil {
			return err
		}
		senders := slices.DeleteFunc(status.Members, func(m api.MemberStatus) bool { return m.Backup == nil })
		if len(senders) != 1 || senders[0].ID != backupMember {
			return fmt.Errorf("member %d is not the only one that sends backups", backupMember)
		}
		if b := senders[0].Backup; !b.LastFullBackup.After(after) || b.FullBackupProgress != nil {
			return fmt.Errorf("the backup has not ended: %+v", b)
		}
		return nil
	}))
}

package libraries

import (
	"database/sql"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// logDeadlocks shows what each program does after a real deadlock at its fee, without a change of master.
// It tells a weakness of a library from a fault of the proxy, but excuses no transfer of the other rounds.
func (b *bank) logDeadlocks(t *testing.T) {
	db := fixture.OpenAs(t, b.master(t).RW, b.User, b.Password)
	for _, p := range b.programs {
		x := b.prepare(t, p, b.Nodes[0])
		b.deadlock(t, db, x)
		told := x.await()
		if stored := b.read(t, sql.LevelReadCommitted).of(x); stored != promised[told.word] {
			t.Logf("%s is unsafe on one server too: after a real deadlock, it stored %+v, but was told %s", p.name, stored, told.word)
		}
	}
}

// deadlock starts a transfer, and makes it the victim of a deadlock.
func (b *bank) deadlock(t *testing.T, db *sql.DB, x *transfer) {
	const increment = "UPDATE bank.accounts SET balance = balance + 1 WHERE id = ?"
	rival, err := db.BeginTx(t.Context(), nil)
	fixture.NoError(t, err)
	defer rival.Rollback()
	for range 20 { // InnoDB rolls back the transaction with fewer changes
		_, err = rival.Exec(increment, x.account+1)
		fixture.NoError(t, err)
	}
	x.start(t)
	testenv.Eventually(t, "the debit of "+x.name, func() bool { return b.read(t, sql.LevelReadUncommitted).of(x).debit != 0 })
	_, err = rival.Exec(increment, x.account)
	fixture.NoError(t, err)
}

package agent

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// readerAccountsTimeout limits the reading of the accounts, for which a client's statement waits.
const readerAccountsTimeout = 2 * time.Second

// readerAccounts has the users that are registered as readers, and those that may read the
// binary log but have no global right to write. The second condition excludes administrators, and applications with GRANT ALL.
type readerAccounts struct {
	agent *Agent

	loading sync.Mutex
	list    atomic.Pointer[readerUsers]
}

// readerUsers is what the local server has shown about the accounts. It is immutable.
type readerUsers struct {
	names     map[string]bool
	readAt    time.Time
	statement paxos.Instance // the log's last statement when the accounts were read; only a statement changes them
	needed    *gtid.Set      // covers that statement
	applied   bool           // the server had applied these transactions
}

// Has implements proxy.Options.IsLogReader.
func (r *readerAccounts) Has(user string, beforeWait func()) bool {
	if r.agent.readers.kept.IsRegistered(user) {
		return true
	}
	list := r.list.Load()
	if list == nil || !list.applied || list.statement != r.agent.journal.LastStatement() {
		beforeWait()
		list = r.refresh(time.Now())
	}
	return list.names[user]
}

// refresh returns a list that was read after the given time. After a failure, it has the previous names.
func (r *readerAccounts) refresh(after time.Time) *readerUsers {
	r.loading.Lock()
	defer r.loading.Unlock()
	var next readerUsers
	if last := r.list.Load(); last != nil {
		next = *last
	}
	if next.readAt.After(after) {
		return &next
	}
	next.readAt, next.applied = time.Now(), false
	if statement := r.agent.journal.LastStatement(); next.needed == nil || statement != next.statement {
		next.statement, next.needed = statement, r.agent.journal.Executed()
	}
	if err := r.read(&next); err != nil {
		r.agent.log.Debug("cannot determine which accounts read the binary log", telemetry.KeyError, err)
	}
	r.list.Store(&next)
	return &next
}

func (r *readerAccounts) read(list *readerUsers) error {
	ctx, cancel := context.WithTimeout(context.Background(), readerAccountsTimeout)
	defer cancel()
	executed, err := r.agent.db.ExecutedSet(ctx)
	if err != nil {
		return err
	}
	accounts, err := r.agent.db.Accounts.LogReaders(ctx)
	if err != nil {
		return err
	}
	list.names, list.applied = map[string]bool{}, executed.ContainsSet(list.needed)
	for _, a := range accounts {
		list.names[a.User] = list.names[a.User] || !a.Writes
	}
	return nil
}

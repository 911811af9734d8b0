package restore

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/harness/memlog"
	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/mysqltest/managed"
	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// A backup of a lagging follower is labeled with a later log position than its data has reached. A
// restore from it can therefore end before the labeled position. Even then, the restore must accept
// the backup's errant transactions (those that the log lacks).
func TestErrantGTIDIsAcceptedIfRestoreEndsBeforeBackupPosition(t *testing.T) {
	testenv.OnlyFull(t)
	ctx, fail := context.WithCancelCause(sqltest.Context(t))
	defer fail(nil)
	server := managed.Start(t, mysqld.Config{})
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err, context.Cause(ctx))
		}
	}
	check(server.Exec(ctx, "add an errant GTID", "SET GLOBAL gtid_purged = '+"+memlog.GTID(9).String()+"'"))
	check(server.Shutdown(ctx))

	entries := []paxos.Entry{{Instance: 1, Kind: paxos.Normal, Data: (&entry.Value{Kind: entry.Epoch, Epoch: 1, Node: 1}).Encode()}}
	for gno := int64(1); gno <= 2; gno++ {
		events := queryevent.EmptyTransaction(memlog.GTID(gno), 7, noon.Add(time.Duration(gno)*time.Second), 0)
		v := entry.Value{Kind: entry.Transactions, Epoch: 1, Node: 1, Txns: []entry.Txn{{GTID: memlog.GTID(gno), Size: uint64(len(events))}}, Events: events}
		entries = append(entries, paxos.Entry{Instance: paxos.Instance(gno + 1), Kind: paxos.Normal, Data: v.Encode()})
	}
	store, err := archive.Open(t.TempDir(), archive.Options{})
	check(err)
	a := archive.Of(store, "SHOP")
	_, err = a.PutLog(ctx, entries, noon.Add(time.Minute), archive.Recipients{})
	check(err)
	inventory, err := a.Inventory(ctx)
	check(err)

	r := &restorer{o: Options{Install: mysqltest.Engine(t), Logger: slog.New(slog.DiscardHandler), OnProgress: func(Progress) {}}}
	base := journal.Base{Next: 1, Executed: &gtid.Set{}}
	p := &replay{server: server, options: newOptionHistory(config.Default(), nil, base)}
	p.from.Through, p.log = 3, inventory.Log(ctx, base, archive.RecoveryTarget{Before: memlog.GTID(2)}, r.o.Keys)
	p.journal = journal.New(p.log, base, r.o.Logger)
	executed, err := r.replay(ctx, p, fail)
	check(err)
	if want := memlog.Set(t, memlog.GTID(1).String()+":9"); !executed.Equal(want) {
		t.Errorf("restored %v, want %v", executed, want)
	}
}

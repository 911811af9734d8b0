package source

import (
	"context"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/memlog"
	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/relay"
	"github.com/phxsql/phxsql/paxos"
)

// noticeRecorder is an Alters that only records the text of each notice.
type noticeRecorder chan string

func (r noticeRecorder) Notice(_ paxos.Instance, text []byte, _ *gtid.Set)    { r <- string(text) }
func (noticeRecorder) NewEpoch(paxos.Instance)                                {}
func (noticeRecorder) Statement(gtid.GTID, []byte, *gtid.Set) <-chan struct{} { return nil }
func (noticeRecorder) Active() bool                                           { return true }
func (noticeRecorder) Applied(context.Context, gtid.GTID) (bool, error)       { return false, nil }

// A replica that has lost a GTID in a restart reads the log again from that transaction. That part
// of the log may contain an entry that tells followers to start an ALTER TABLE concurrently with
// the master. The entry must be skipped if the replica has already executed the ALTER TABLE.
func TestExecutedAlterIsNotAnnouncedAgain(t *testing.T) {
	l, notices := memlog.New(t), make(noticeRecorder, 2)
	s := newTestSource(l, Options{Alters: notices})
	commit := func(gno int64, sql string) {
		events := statement(gno, sql)
		l.Add(&entry.Value{Kind: entry.Transactions, Epoch: 1, Node: 1, Txns: []entry.Txn{{GTID: memlog.GTID(gno), Size: uint64(len(events))}}, Events: events})
	}
	announce := func(text string) { l.Add(&entry.Value{Kind: entry.Alter, Epoch: 1, Node: 1, Events: []byte(text)}) }
	l.Add(&entry.Value{Kind: entry.Epoch, Epoch: 1, Node: 1})
	commit(1, "DROP TABLE IF EXISTS d.u")
	announce("executed")
	commit(2, "ALTER TABLE d.t MODIFY a BIGINT")
	announce("new")
	commit(3, "ALTER TABLE d.t MODIFY b BIGINT")
	w := dialReplica(t, s)
	if err := w.Send(relay.AppendDumpRequest(nil, 5, memlog.Set(t, memlog.GTID(2).String()))); err != nil {
		t.Fatal(err)
	}
	for {
		if tx, err := binlog.ParseGTID(nextEvent(t, w)); err == nil && tx.GTID == memlog.GTID(3) {
			break
		}
	}
	if len(notices) != 1 || <-notices != "new" {
		t.Error("want only the announcement of the new statement")
	}
}

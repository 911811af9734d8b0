package backup

import (
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/cluster/verify/consistency"
	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/paxos"
)

var orders = consistency.Table{Schema: "shop", Name: "orders"}

// scriptedLog is a test log in which each word stands for one entry. Entry i commits at second i.
// The digit at the end of a word is the number of a consistency check:
//
//   - compare1: check 1 compares the table "orders".
//   - compareCRC1: the same, but with the CRC-32 checksum.
//   - compareEnd1: the same, but only for the end of the table.
//   - repair1: check 1 repairs that table.
//   - done1: check 1 ends, and has compared all members.
//   - doneRemark1: the same, but the check reports a difference that does not concern rows.
//   - partial1: check 1 ends, but one member did not take part.
//
// Any other word, such as "users", is an ALTER TABLE of the table with that name.
type scriptedLog struct {
	*fakeLog
	words []string
}

func (s scriptedLog) Read(i paxos.Instance) (e paxos.Entry, err error) {
	word, v := s.words[i-1], entry.Value{Kind: entry.Audit, Epoch: 1, Node: 1}
	pass := uint64(word[len(word)-1])
	if partial := strings.HasPrefix(word, "partial"); partial || strings.HasPrefix(word, "done") {
		end := events.Event{ID: events.ID(1, "boot", 1), At: time.Unix(1, 0), Node: 1, Kind: events.Audited, Audit: &events.Audit{Round: pass}}
		if partial {
			end.Reason = consistency.Uncompared([]string{"node 3: it did not take part in the check"})
		} else if strings.HasPrefix(word, "doneRemark") {
			end.Reason, end.Audit.AllRows = "a grant differs", true
		}
		v.Kind, v.Events = entry.Event, end.Encode()
	} else if repair := strings.HasPrefix(word, "repair"); repair || strings.HasPrefix(word, "compare") {
		round := consistency.Round{ID: word, Master: 1, Pass: pass, Repair: repair, Chunks: []consistency.Chunk{{Table: orders}}}
		if !strings.HasPrefix(word, "compareCRC") {
			round.Chunks[0].Checksum = table.LatestChecksum
		}
		if strings.HasPrefix(word, "compareEnd") {
			round.Chunks[0].Key, round.Chunks[0].After = []string{"id"}, []table.KeyValue{{Raw: []byte{1}}}
		}
		v.Events, err = round.Encode()
	} else {
		g, at := gtid.GTID{Source: gtid.Source{UUID: gtid.UUID{1}}, GNO: int64(i)}, time.Unix(int64(i), 0)
		v.Events = queryevent.Append(binlog.AppendGTID(nil, binlog.Transaction{GTID: g, Length: 200}, 1, at, 0), "ALTER TABLE shop."+word+" FORCE", 1, at, 0)
		v.Kind, v.Txns = entry.Transactions, []entry.Txn{{GTID: g, Size: uint64(len(v.Events))}}
	}
	return paxos.Entry{Instance: i, Kind: paxos.Normal, Data: v.Encode()}, err
}

func TestRowRepairIsAttributedToPrecedingAlterTable(t *testing.T) {
	const now = 99
	for text, want := range map[string]int64{
		"users orders compare1 repair1":                           2,
		"old_orders orders compare1 repair1":                      2,
		"ORDERS orders compare1 repair1":                          1,
		"orders compare1 done1 orders compare2 repair2":           4,
		"orders compare1 done1 compare2 repair2":                  now,
		"orders compare1 repair1 compare2 done2 compare3 repair3": now,
		"orders compareEnd1 done1 compare2 repair2":               1, // compareEnd1 covers only the end of the table, so it does not rule out the earlier ALTER
		"orders compare1 doneRemark1 compare2 repair2":            now,
		"orders compareCRC1 doneRemark1 compare2 repair2":         1,
		"users compare1 repair1":                                  now,
		// A lagging follower misses the first comparisons, and is repaired later.
		"orders compare1 repair1 compare2 repair2":          1,
		"orders compare1 repair1 done1 compare2 repair2":    1,
		"orders compare1 repair1 compare0 compare2 repair2": 1, // compare0 is the recheck of the repaired follower
		"orders compare1 repair1 orders compare2 repair2":   1,
		"orders compare1 partial1 compare2 repair2":         1,
		"compare1 repair1 compare0 users compare2 repair2":  4,
	} {
		log := scriptedLog{&fakeLog{first: 1}, strings.Fields(text)}
		got := lastExact(log, paxos.Instance(len(log.words)), orders, time.Unix(now, -1000))
		if !got.Equal(time.Unix(want, -1000)) {
			t.Errorf("%s: exact until %v, want just before second %d", text, got, want)
		}
	}
}

func TestRebuildCountsAsReplayFailureOnlyIfFollowerDiverged(t *testing.T) {
	for cause, want := range map[events.Cause]bool{"": false, events.CauseDiverged: true} {
		e := events.Event{ID: events.ID(2, "boot", 1), At: time.Unix(1, 0), Node: 2, Kind: events.Rebuilt, Cause: cause, Applied: 7}
		if applied, got := replayFailed(entry.Value{Kind: entry.Event, Events: e.Encode()}); got != want || applied != 7 {
			t.Errorf("cause %q: got %v", cause, got)
		}
	}
}

func TestRestorablePeriodEndsWhereFollowerFailedToApplyLog(t *testing.T) {
	const now = 99
	words := strings.Fields("a b compare1 c compare2 compare3")
	for _, c := range []struct{ first, applied, want int64 }{{1, 1, 2}, {1, 2, 4}, {3, 1, 4}, {1, 4, now}} {
		log := scriptedLog{&fakeLog{first: paxos.Instance(c.first)}, words}
		if got := lastApplied(log, paxos.Instance(c.applied), 6, time.Unix(now, -1000)); !got.Equal(time.Unix(c.want, -1000)) {
			t.Errorf("%+v: restorable until %v", c, got)
		}
	}
}

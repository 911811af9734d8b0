package history

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/consensus/transport"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// memberLog is one member's part of a log in memory.
type memberLog struct {
	entries [][]byte
	first   paxos.Instance
}

func (l *memberLog) First() paxos.Instance                          { return l.first }
func (l *memberLog) Chosen() paxos.Instance                         { return paxos.Instance(len(l.entries)) }
func (*memberLog) WaitChosen(context.Context, paxos.Instance) error { return nil }

func (l *memberLog) Read(i paxos.Instance) (paxos.Entry, error) {
	if i < l.first {
		return paxos.Entry{}, errors.New("trimmed")
	}
	return paxos.Entry{Instance: i, Kind: paxos.Normal, Data: l.entries[i-1]}, nil
}

// logOfThreeMasters has three files. Some of its entries are larger than a response.
func logOfThreeMasters() (entries [][]byte) {
	for epoch := uint64(1); epoch <= 3; epoch++ {
		entries = append(entries, (&entry.Value{Kind: entry.Epoch, Epoch: epoch, Node: 1}).Encode())
		for i, size := range []int{100, 5 * maxResponse / 2, 200, maxResponse, maxResponse, 300} {
			txn := entry.Txn{GTID: gtid.GTID{Source: gtid.Source{UUID: gtid.UUID{byte(epoch)}}, GNO: int64(i + 1)}, Size: uint64(size)}
			events := bytes.Repeat(fmt.Appendf(nil, "%d.%d-", epoch, i+10), size)[:size]
			entries = append(entries, (&entry.Value{Kind: entry.Transactions, Epoch: epoch, Node: 1, Txns: []entry.Txn{txn}, Events: events}).Encode())
		}
	}
	return entries
}

// member is a node with a History. It is also the transport for its calls.
type member struct {
	peers.Transport
	*History
	cluster  map[paxos.NodeID]*member
	handlers map[string]transport.CallHandler
	log      *memberLog
	down     bool
}

func (m *member) Handle(method string, h transport.CallHandler) { m.handlers[method] = h }

func (m *member) Call(ctx context.Context, to paxos.NodeID, method string, payload []byte) ([]byte, error) {
	if m.cluster[to].down {
		return nil, errors.New("connection refused")
	}
	res, err := m.cluster[to].handlers[method](ctx, m.o.Self, payload)
	if len(res) > transport.MaxCall {
		return nil, errors.New("the response is too large")
	}
	return res, err
}

// newCluster returns the members 1 and 2 with the whole log, and member 3, which was cloned within the third file.
func newCluster(t *testing.T) map[paxos.NodeID]*member {
	entries, cluster := logOfThreeMasters(), map[paxos.NodeID]*member{}
	members := func() []paxos.Member { return []paxos.Member{{ID: 1}, {ID: 2}, {ID: 3}} }
	for id := paxos.NodeID(1); id <= 3; id++ {
		base := journal.Base{}
		if id == 3 {
			base = cluster[1].o.Journal.Newest()
		}
		m := &member{cluster: cluster, handlers: map[string]transport.CallHandler{}, log: &memberLog{entries, max(base.Next, 1)}}
		j := journal.New(m.log, base, slog.New(slog.DiscardHandler))
		if err := j.Advance(t.Context()); err != nil {
			t.Fatal(err)
		}
		m.History = New(Options{Self: id, Journal: j, Log: m.log, Members: members, Peers: peers.New(peers.Options{Self: id, Transport: m})})
		cluster[id] = m
	}
	if b := cluster[3].o.Journal.Binlog(); len(b.Files) != 1 || !b.Partial {
		t.Fatalf("the clone has %+v", b)
	}
	announce(cluster, running)
	return cluster
}

// running is the age of an announcement that does not expire, however slowly a test runs.
const running = -time.Hour

// announce gives member 3 announcements of the others, which have the given age.
func announce(cluster map[paxos.NodeID]*member, age time.Duration) {
	for id, m := range cluster {
		log := api.Log{First: m.log.first, Chosen: m.log.Chosen()}
		an := peers.Announcement{Boot: fmt.Sprint(age, log), Member: api.MemberStatus{Log: log}}
		cluster[3].o.Peers.Put(id, an, time.Now().Add(-age))
	}
}

// transcript is a journal.Visitor that describes what it gets.
type transcript struct {
	lines     []string
	committed func()
}

func (v *transcript) File(f journal.Files) error {
	v.lines = append(v.lines, fmt.Sprint("file ", f.Number, " after ", f.Previous))
	return nil
}

func (v *transcript) Transaction(t *entry.Txn, at journal.Position) (bool, error) {
	v.lines = append(v.lines, fmt.Sprint(t.GTID, " at ", at))
	return true, nil
}

func (v *transcript) Events(b []byte) error {
	v.lines = append(v.lines, fmt.Sprint(len(b), " bytes with checksum ", crc32.ChecksumIEEE(b)))
	return nil
}

func (v *transcript) Committed(*entry.Txn) error {
	v.committed()
	return nil
}

func readAll(t *testing.T, m *member, committed func()) ([]string, error) {
	r, err := m.ReadAfter(t.Context(), &gtid.Set{})
	if err != nil {
		return nil, err
	}
	v := &transcript{committed: committed}
	err = r.Read(t.Context(), v)
	return v.lines, err
}

func TestCloneServesLogOfOtherMembers(t *testing.T) {
	cluster := newCluster(t)
	want, err := readAll(t, cluster[1], func() {})
	if err != nil || len(want) != 2+2*18 {
		t.Fatalf("the log has %d lines, %v", len(want), err)
	}
	got, err := readAll(t, cluster[3], func() { cluster[1].down = true })
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("the clone serves %q, %v\nwant %q", got, err, want)
	}
	at := journal.Position{File: 2, Pos: 1 << 20}
	if r, err := cluster[3].ReadAt(t.Context(), at); err != nil || at.Before(r.Files().Position()) {
		t.Errorf("the clone cannot start at %v: %v", at, err)
	}
	whole := cluster[1].Binlog()
	for _, age := range []time.Duration{running, time.Minute} { // the others restart
		announce(cluster, age)
		if b := cluster[3].Binlog(); !reflect.DeepEqual(b.Files, whole.Files) || b.Start != whole.Start || !b.Purged.Empty() {
			t.Errorf("after %v, the clone reports %+v, want %+v", age, b, whole)
		}
	}
}

// A reader stops for good when it is told that the log has been purged.
func TestLogCountsAsPurgedOnlyIfNoMemberCanReturnWithIt(t *testing.T) {
	cluster := newCluster(t)
	announce(cluster, time.Minute)
	if _, err := readAll(t, cluster[3], nil); !errors.Is(err, journal.ErrUnavailable) {
		t.Errorf("while the members restart: %v", err)
	}
	announce(cluster, time.Hour)
	if _, err := readAll(t, cluster[3], nil); !isTrimmed(err) {
		t.Errorf("after the members have gone: %v", err)
	}
	announce(cluster, running)
	_, err := readAll(t, cluster[3], func() { cluster[1].log.first, cluster[2].log.first = 10, 10 })
	if !isTrimmed(err) {
		t.Errorf("after the members have trimmed their logs: %v", err)
	}
}

func TestLogThatEndsBeforeGapIsIgnored(t *testing.T) {
	cluster := newCluster(t)
	cluster[1].log.entries = cluster[1].log.entries[:3]
	cluster[2].log.first = 10
	announce(cluster, running)
	if got := cluster[3].holders(cluster[3].log.first); len(got) != 1 || got[0].id != 2 {
		t.Errorf("the holders are %+v", got)
	}
}

func isTrimmed(err error) bool {
	_, ok := errors.AsType[*journal.TrimmedError](err)
	return ok
}

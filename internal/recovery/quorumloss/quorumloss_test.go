package quorumloss

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/membership"
	"github.com/phxsql/phxsql/internal/cluster/members/rebuild"
	"github.com/phxsql/phxsql/internal/consensus/replica"
	"github.com/phxsql/phxsql/internal/lab/netlab"
	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/vfs"
	"github.com/phxsql/phxsql/wal"
)

func voters(ids ...paxos.NodeID) paxos.Members {
	ms := paxos.Members{Cluster: "OLD"}
	for _, id := range ids {
		ms.List = append(ms.List, paxos.Member{ID: id, Role: paxos.Voter, Addr: fmt.Sprintf("db%d:3308", id)})
	}
	return ms
}

// Recovery is rejected if the members not declared lost still form a majority, in the current
// membership or in any in-flight membership.
func TestRecoveryIsRejectedWhileMajorityRemains(t *testing.T) {
	five := Report{Self: 2, Members: voters(1, 2, 3, 4, 5)}
	grown := Report{Self: 1, Members: voters(1, 2), Changes: []paxos.Members{voters(1, 2, 3)}}
	for _, c := range []struct {
		r    *Report
		lost []paxos.NodeID
		want string // substring of the error; empty for success
	}{
		{&five, []paxos.NodeID{1, 3}, "members 2, 4, 5 are not lost"},
		{&five, []paxos.NodeID{1, 3, 5}, ""},
		{&five, []paxos.NodeID{1, 3, 4, 5}, ""},
		{&five, []paxos.NodeID{1, 2, 3}, "node 2 is not one of the other members"},
		{&five, []paxos.NodeID{1, 3, 6}, "node 6 is not one of the other members"},
		{&five, nil, "form a majority"},
		{&grown, []paxos.NodeID{2}, "members 1, 3 are not lost"},
		{&grown, []paxos.NodeID{2, 3}, ""},
	} {
		err := c.r.validateLost(c.lost)
		if (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
			t.Errorf("node %d of %d without %v: %v, want %q", c.r.Self, len(c.r.Members.List), c.lost, err, c.want)
		}
	}
}

// The survivor's log must also be undamaged. In all other cases, it may lack commits.
func TestSurvivorInEveryQuorumHasAllCommits(t *testing.T) {
	for _, c := range []struct {
		name string
		r    Report
		want bool
	}{
		{"one of two", Report{Self: 1, Members: voters(1, 2)}, true},
		{"one of three", Report{Self: 1, Members: voters(1, 2, 3)}, false},
		{"one of two that became three, perhaps", Report{Self: 1, Members: voters(1, 2), Changes: []paxos.Members{voters(1, 2, 3)}}, false},
		{"one of two with a damaged log", Report{Self: 1, Members: voters(1, 2), Damaged: 1}, false},
		{"a learner", Report{Self: 3, Members: voters(1, 2)}, false},
	} {
		if got := c.r.Complete(); got != c.want {
			t.Errorf("%s: complete is %v", c.name, got)
		}
	}
}

// The report names the last complete transaction and its commit time, wherever the log ends.
func TestLastTransactionMaySpanEntries(t *testing.T) {
	// Transaction n has the commit time n, in seconds.
	transaction := func(n int64) (entry.Txn, []byte) {
		g := gtid.GTID{Source: gtid.Source{UUID: gtid.UUID{1}}, GNO: n}
		events := binlog.AppendGTID(nil, binlog.Transaction{GTID: g}, 1, time.Unix(n, 0), 0)
		events = binlog.AppendEvent(events, binlog.Header{Type: binlog.XID}, make([]byte, 100), 0)
		return entry.Txn{GTID: g, Size: uint64(len(events))}, events
	}
	t1, events1 := transaction(1)
	t2, events2 := transaction(2)
	t3, events3 := transaction(3)
	log := []entry.Value{
		{Kind: entry.Transactions, Epoch: 1, Node: 1, Txns: []entry.Txn{t1, t2}, Events: slices.Concat(events1, events2)},
		{Kind: entry.Chunk, Epoch: 1, Node: 1, Txns: []entry.Txn{t3}, Events: events3[:100]},
		{Kind: entry.Chunk, Epoch: 1, Node: 1, Txns: []entry.Txn{t3}, Events: events3[100:150], Offset: 100},
		{Kind: entry.Chunk, Epoch: 1, Node: 1, Txns: []entry.Txn{t3}, Events: events3[150:], Offset: 150, Last: true},
	}
	for last, want := range []gtid.GTID{t2.GTID, t2.GTID, t2.GTID, t3.GTID} {
		var r Report
		for _, v := range slices.Backward(log[:last+1]) {
			if r.findLastTransaction(paxos.Entry{Kind: paxos.Normal, Data: v.Encode()}) {
				break
			}
		}
		if r.GTID != want.String() || r.At.Unix() != want.GNO {
			t.Errorf("a log of %d entries ends with %s at %v, want %v", last+1, r.GTID, r.At, want)
		}
	}
}

// A member counts as up if anything listens at its address, even a process that hangs. If the
// connection fails for a local reason, such as ENETUNREACH, the member's state is unknown. After
// any other failure, the member counts as down.
func TestProbeClassifiesMembersAsUpDownOrUnknown(t *testing.T) {
	ln, err := net.Listen("tcp", net.JoinHostPort(netlab.Loopback(), "0"))
	if err != nil {
		t.Fatal(err)
	}
	m := paxos.Member{ID: 2, Role: paxos.Voter, Addr: ln.Addr().String()}
	if o := Probe(t.Context(), m); !o.Up || checkOthersDown([]Other{o}) == nil {
		t.Errorf("an unresponsive member is %+v", o)
	}
	if err := ln.Close(); err != nil {
		t.Fatal(err)
	}
	if o := Probe(t.Context(), m); o.Up || o.Unknown || o.Reason == "" || checkOthersDown([]Other{o}) != nil {
		t.Errorf("a stopped member is %+v", o)
	}
	for err, want := range map[error]bool{
		&net.OpError{Op: "dial", Err: syscall.ENETUNREACH}:   true,
		&net.OpError{Op: "dial", Err: syscall.EHOSTUNREACH}:  false,
		&net.DNSError{Err: "no such host", IsNotFound: true}: false,
		&net.DNSError{Err: "server misbehaving"}:             true,
		context.DeadlineExceeded:                             false,
	} {
		if isLocalFailure(err) != want {
			t.Errorf("%v: isLocalFailure is %v", err, !want)
		}
	}
	if checkOthersDown([]Other{{ID: 2, Unknown: true}}) == nil {
		t.Error("recovery is allowed on a machine without a network")
	}
}

// survivorWithDamage creates node 1 of 3, of whose log entries the first two are chosen. It flips a
// bit at the given offset from the value of one instance, and returns the node's configuration.
// Unless resume is 0, the node has a journal snapshot that resumes at that instance.
func survivorWithDamage(t *testing.T, entries uint64, instance, offset int, resume paxos.Instance) (cfg config.Config) {
	cfg.Node.ID, cfg.Node.DataDir = 1, t.TempDir()
	dir := datadir.LogDir(cfg.Node.DataDir)
	log, err := wal.Open(wal.Options{FS: vfs.OS{}, Dir: dir, SegmentSize: 64 << 10})
	if err != nil {
		t.Fatal(err)
	}
	for i := range entries {
		e := paxos.Entry{Instance: paxos.Instance(i + 1), Ballot: paxos.Ballot{Round: 1, Node: 1}, Kind: paxos.Normal, Data: fmt.Append(nil, "value ", i+1)}
		if _, err := log.Append(wal.Record{Group: datadir.LogGroup, Kind: wal.KindEntry, Index: i + 1, Payload: paxos.AppendEntry(nil, e)}); err != nil {
			t.Fatal(err)
		}
	}
	if resume > 0 {
		none := &gtid.Set{}
		snapshot := &journal.Snapshot{Before: none, Empty: none,
			Checkpoints: []journal.Checkpoint{{Base: journal.Base{Next: 1, Executed: none}}, {Base: journal.Base{Next: resume, Executed: none}}}}
		if err := (rebuild.BaseStore{Dir: cfg.Node.DataDir, Log: log}).WriteSnapshot(snapshot); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(replica.Install(log, datadir.LogGroup, 2, voters(1, 2, 3)), log.Close()); err != nil {
		t.Fatal(err)
	}
	segment := filepath.Join(dir, "000000000001.wal")
	b, err := os.ReadFile(segment)
	if err != nil {
		t.Fatal(err)
	}
	b[bytes.Index(b, fmt.Append(nil, "value ", instance))+offset] ^= 1
	if err := os.WriteFile(segment, b, 0o600); err != nil {
		t.Fatal(err)
	}
	return cfg
}

func TestRecoveryIsRejectedIfNodeCannotStartWithItsLog(t *testing.T) {
	const header = -40 // offset from a value into its record's header
	for name, c := range map[string]struct {
		instance, offset int
		resume           paxos.Instance // the instance at which the journal's snapshot resumes, or 0
		joining          bool
		want             string // substring of the error; empty for success
	}{
		"chosen value":                     {instance: 2, want: "read instance 2"},
		"chosen value before the snapshot": {instance: 1, resume: 2},
		"chosen value after the snapshot":  {instance: 2, resume: 2, want: "read instance 2"},
		"unidentified record":              {instance: 4, offset: header, want: replica.ErrDamaged.Error()},
		"vote":                             {instance: 3, want: replica.ErrDamaged.Error()},
		"pending join":                     {instance: 1, resume: 2, joining: true, want: "has not finished joining"},
	} {
		cfg := survivorWithDamage(t, 4, c.instance, c.offset, c.resume)
		if c.joining {
			if err := datadir.Save(filepath.Join(cfg.Node.DataDir, datadir.JoinFileName), membership.Join{Format: 1, Role: "voter"}); err != nil {
				t.Fatal(err)
			}
		}
		s, err := Open(cfg)
		if err == nil {
			_, err = s.ForceNewCluster([]paxos.NodeID{2, 3})
			err = errors.Join(err, s.Close())
		}
		if (err == nil) != (c.want == "") ||
			(err != nil && (!strings.Contains(err.Error(), c.want) || hint.Of(err) != keepDirectory || strings.Contains(err.Error(), "empty data"))) {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
	}
}

func TestDamagedLastEntryDoesNotHideBallot(t *testing.T) {
	s, err := Open(survivorWithDamage(t, 2, 2, 0, 0))
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil || s.Last != 2 || s.Ballot != (paxos.Ballot{Round: 1, Node: 1}) {
		t.Errorf("position %d, ballot %v: %v", s.Last, s.Ballot, err)
	}
}

package replica

import (
	"errors"
	"testing"
	"time"

	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/vfs"
	"github.com/phxsql/phxsql/wal"
)

func openLog(t *testing.T, fs vfs.FS) *wal.Log {
	t.Helper()
	l, err := wal.Open(wal.Options{FS: fs, Dir: "/log", SegmentSize: 8 << 10, Inline: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

func open(t *testing.T, l *wal.Log) *Replica {
	t.Helper()
	r, err := Open(l, 0, paxos.Defaults(1, func(int64) int64 { return 0 }), paxos.Time(time.Second))
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func single() paxos.Members {
	return paxos.Members{Cluster: "c", List: []paxos.Member{{ID: 1, Role: paxos.Voter}}}
}

// openSoleLeader opens a single-member group and makes that member the leader.
func openSoleLeader(t *testing.T, l *wal.Log) *Replica {
	t.Helper()
	if err := Bootstrap(l, 0, 1, single()); err != nil {
		t.Fatal(err)
	}
	r := open(t, l)
	now := paxos.Time(2 * time.Second)
	r.Step(now, paxos.Event{Kind: paxos.EventCandidacy, Able: true})
	for range 10 {
		r.Step(now, paxos.Event{Kind: paxos.EventTick})
		flush(t, r, now)
		syncAll(t, l, r, now)
		if r.Core().Leadership().Ready {
			return r
		}
	}
	t.Fatal("no leader")
	return nil
}

func flush(t *testing.T, r *Replica, now paxos.Time) Output {
	t.Helper()
	out, err := r.Flush(now)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func syncAll(t *testing.T, l *wal.Log, r *Replica, now paxos.Time) Output {
	t.Helper()
	lsn, err := l.Sync()
	if err != nil {
		t.Fatal(err)
	}
	r.Synced(now, lsn)
	return flush(t, r, now)
}

func TestProposalCompletesAfterSync(t *testing.T) {
	l := openLog(t, vfs.NewMem())
	r := openSoleLeader(t, l)
	now := paxos.Time(3 * time.Second)
	var at paxos.Instance
	r.Propose(now, []byte("value"), func(i paxos.Instance, err error) {
		if err != nil {
			t.Error(err)
		}
		at = i
	})
	if out := flush(t, r, now); len(out.Answers) != 0 || len(out.Chosen) != 0 || !out.Sync {
		t.Fatalf("before the sync: %+v", out)
	}
	out := syncAll(t, l, r, now)
	if len(out.Answers) != 1 {
		t.Fatalf("after the sync: %+v", out)
	}
	out.Answers[0].Deliver()
	if e, err := r.Read(at); err != nil || string(e.Data) != "value" {
		t.Fatalf("instance %d is %v, %v", at, e, err)
	}
}

func TestPendingProposalsFailWhenReplicaStops(t *testing.T) {
	r := openSoleLeader(t, openLog(t, vfs.NewMem()))
	var got error
	r.Propose(paxos.Time(3*time.Second), []byte("value"), func(_ paxos.Instance, err error) { got = err })
	for _, answer := range r.Abandon() {
		answer.Deliver()
	}
	if !errors.Is(got, ErrTermLost) {
		t.Fatalf("got %v", got)
	}
}

// TestRecoveryTreatsTrimmedEntriesAsChosen trims entries that the log has not yet recorded as
// chosen. Recovery must still count those entries as chosen, because only chosen entries are
// trimmed.
func TestRecoveryTreatsTrimmedEntriesAsChosen(t *testing.T) {
	mem := vfs.NewMem()
	l := openLog(t, mem)
	for i := uint64(1); i <= 9; i++ {
		e := paxos.Entry{Instance: paxos.Instance(i), Ballot: paxos.Ballot{Round: 2, Node: 1}, Kind: paxos.Noop}
		if _, err := l.Append(wal.Record{Kind: wal.KindEntry, Index: i, Payload: paxos.AppendEntry(nil, e)}); err != nil {
			t.Fatal(err)
		}
	}
	l.TrimBelow(0, 7)
	if _, err := l.Sync(); err != nil {
		t.Fatal(err)
	}
	mem.Kill()
	st, err := Recover(openLog(t, mem), 0)
	if err != nil {
		t.Fatal(err)
	}
	if st.Chosen != 6 || len(st.Entries) != 3 {
		t.Fatalf("chosen %d with %d entries above, want 6 with 3", st.Chosen, len(st.Entries))
	}
}

// TestRecoveryTreatsStoredMembershipAsChosen recovers from a log whose record of the newest chosen
// instance is out of date. The log also has a record of the membership that was chosen at instance
// 1. Recovery must conclude from this second record that instance 1 is chosen.
func TestRecoveryTreatsStoredMembershipAsChosen(t *testing.T) {
	mem := vfs.NewMem()
	l := openLog(t, mem)
	openSoleLeader(t, l) // instances 1 and 2 are chosen, but the stored membership proves only that instance 1 is chosen
	mem.Kill()
	st, err := Recover(openLog(t, mem), 0)
	if err != nil {
		t.Fatal(err)
	}
	if st.Chosen < 1 || len(st.Members.List) != 1 {
		t.Fatalf("chosen %d under %v", st.Chosen, st.Members)
	}
}

func TestBallotOfLearnedEntryIsNotRecoveredAsPromise(t *testing.T) {
	mem := vfs.NewMem()
	l := openLog(t, mem)
	r := openSoleLeader(t, l)
	promised := r.Core().Promised()
	e := paxos.Entry{Instance: 9, Ballot: paxos.Ballot{Round: 1000, Node: 7}, Kind: paxos.Noop} // simulates a chosen entry learned from another member
	if _, err := l.Append(wal.Record{Kind: wal.KindEntry, Index: 9, Payload: paxos.AppendEntry(nil, e)}); err != nil {
		t.Fatal(err)
	}
	if _, err := l.Sync(); err != nil {
		t.Fatal(err)
	}
	mem.Kill()
	st, err := Recover(openLog(t, mem), 0)
	if err != nil {
		t.Fatal(err)
	}
	if st.Promised != promised {
		t.Fatalf("promised %v, want %v", st.Promised, promised)
	}
}

func TestBootstrapRejectsNonEmptyLog(t *testing.T) {
	l := openLog(t, vfs.NewMem())
	if err := Bootstrap(l, 0, 1, single()); err != nil {
		t.Fatal(err)
	}
	if err := Bootstrap(l, 0, 1, single()); err == nil {
		t.Fatal("a second bootstrap succeeds")
	}
	if err := Bootstrap(l, 1, 1, paxos.Members{}); err == nil {
		t.Fatal("a bootstrap without voters succeeds")
	}
}

func three() paxos.Members {
	ms := paxos.Members{Cluster: "c"}
	for id := range paxos.NodeID(3) {
		ms.List = append(ms.List, paxos.Member{ID: id + 1, Role: paxos.Voter})
	}
	return ms
}

// TestInstallRejectsOldSnapshot checks that Install rejects a snapshot if the member already has
// all entries that the snapshot covers. Install must use the newest chosen instance in memory for
// this check, not the instance recorded on disk.
func TestInstallRejectsOldSnapshot(t *testing.T) {
	l := openLog(t, vfs.NewMem())
	r := open(t, l)
	now := paxos.Time(2 * time.Second)
	m := paxos.Message{Kind: paxos.MsgLearn, From: 2, To: 1, First: 1, Chosen: 5}
	m.Entries = append(m.Entries, paxos.Entry{Instance: 1, Kind: paxos.Membership, Data: three().Encode()})
	for i := paxos.Instance(2); i <= 5; i++ {
		m.Entries = append(m.Entries, paxos.Entry{Instance: i, Kind: paxos.Noop})
	}
	r.Step(now, paxos.Event{Kind: paxos.EventMessage, Message: &m})
	if c := r.Core().Chosen(); c != 5 {
		t.Fatalf("chosen %d", c)
	}
	for through := paxos.Instance(1); through <= 5; through++ {
		if _, _, err := r.Install(l, paxos.Config{}, through, three(), now); !errors.Is(err, ErrOldSnapshot) {
			t.Fatalf("a snapshot through %d was not rejected: %v", through, err)
		}
	}
}

// TestSnapshotInstallIsAtomic interrupts Install at each disk operation, and at many offsets in a
// segment. After recovery, the member must have either the snapshot and none of the entries it
// covers, or no snapshot and the whole log.
func TestSnapshotInstallIsAtomic(t *testing.T) {
	with, without := 0, 0
	for pad := 0; pad < 1200; pad += 16 {
		for opsLeft := range 6 {
			mem := installAndCrash(t, pad, opsLeft)
			l := openLog(t, mem)
			r := open(t, l)
			first, _ := l.Bounds(0)
			switch c := r.Core().Chosen(); {
			case c == 0 && first == 1:
				without++
			case c == 20 && first == 21:
				with++
			default:
				t.Fatalf("pad %d, crash after %d operations: chosen %d, the log begins at %d", pad, opsLeft, c, first)
			}
		}
	}
	if with == 0 || without == 0 {
		t.Errorf("the crashes did not produce both outcomes: %d with the snapshot, %d without", with, without)
	}
}

// installAndCrash runs Install on a disk that fails after opsLeft operations, and returns the
// resulting file system. It first appends pad bytes to the log, so that callers can vary the offset
// at which Install writes.
func installAndCrash(t *testing.T, pad, opsLeft int) *vfs.Mem {
	t.Helper()
	mem := vfs.NewMem()
	armed := false
	l := openLog(t, &vfs.Faulty{FS: mem, Inject: func(op vfs.Op) vfs.Fault {
		if !armed || opsLeft > 0 || op.Kind == vfs.OpRead {
			if armed && op.Kind != vfs.OpRead {
				opsLeft--
			}
			return vfs.Fault{}
		}
		return vfs.Fault{Err: errors.New("power cut")}
	}})
	for i := uint64(1); i <= 8; i++ { // accepted, not chosen
		e := paxos.Entry{Instance: paxos.Instance(i), Kind: paxos.Normal, Data: make([]byte, 750)}
		if _, err := l.Append(wal.Record{Kind: wal.KindEntry, Index: i, Payload: paxos.AppendEntry(nil, e)}); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := l.Append(wal.Record{Kind: wal.KindState, Key: 9, Payload: make([]byte, pad)}); err != nil {
		t.Fatal(err)
	}
	if _, err := l.Sync(); err != nil {
		t.Fatal(err)
	}
	armed = true
	if err := Install(l, 0, 20, three()); err == nil {
		opsLeft = 0
	}
	mem.Kill()
	return mem
}

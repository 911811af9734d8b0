package host

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"testing"

	"github.com/phxsql/phxsql/internal/consensus/replica"
	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/vfs"
	"github.com/phxsql/phxsql/wal"
)

// corruptValue flips a bit in the first occurrence of value on the disk.
func corruptValue(t *testing.T, fs vfs.FS, value []byte) {
	t.Helper()
	names, err := fs.List("/log")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		f, err := fs.OpenReadWrite("/log/" + name)
		if err != nil {
			t.Fatal(err)
		}
		size, err := f.Size()
		if err != nil {
			t.Fatal(err)
		}
		b := make([]byte, size)
		if _, err := f.ReadAt(b, 0); err != nil {
			t.Fatal(err)
		}
		at := bytes.Index(b, value)
		if at >= 0 {
			if _, err := f.WriteAt([]byte{b[at] ^ 1}, int64(at)); err != nil {
				t.Fatal(err)
			}
		}
		if err := errors.Join(f.Sync(), f.Close()); err != nil {
			t.Fatal(err)
		}
		if at >= 0 {
			return
		}
	}
	t.Fatalf("%q is not on the disk", value)
}

// repairCluster is a three-member cluster with some chosen values, whose third member is stopped.
type repairCluster struct {
	net   *network
	nodes []*node
	disk  *vfs.Mem // the third member's disk
	at    []paxos.Instance
	last  paxos.Instance // newest instance that the third member has
}

func (r *repairCluster) value(k int) []byte { return []byte(fmt.Sprintf("this is value %04d", k)) }

func startRepairCluster(t *testing.T) *repairCluster {
	r := &repairCluster{}
	var disks []*vfs.Mem
	r.net, r.nodes = startThree(t, func(int) (vfs.FS, string) {
		disks = append(disks, vfs.NewMem())
		return disks[len(disks)-1], "/log"
	})
	r.disk = disks[2]
	lead := waitLeader(t, r.nodes...)
	for k := range 20 {
		r.at = append(r.at, proposeTo(t, lead, r.value(k)))
	}
	// Keep proposing until the third member has recorded on disk that the 20 values are chosen. A
	// member writes that record with a delay, usually together with later entries.
	for noted := paxos.Instance(0); noted < r.at[19]; {
		r.last = proposeTo(t, lead, []byte("another"))
		if err := r.nodes[2].group.WaitChosen(t.Context(), r.last); err != nil {
			t.Fatal(err)
		}
		st, err := replica.Recover(r.nodes[2].log, 0)
		if err != nil {
			t.Fatal(err)
		}
		noted = st.Chosen
	}
	r.nodes[2].close()
	return r
}

// proposeTo gets a value chosen and returns its instance.
func proposeTo(t *testing.T, lead *node, value []byte) paxos.Instance {
	t.Helper()
	chosen := make(chan paxos.Instance, 1)
	if err := lead.group.Propose(value, func(i paxos.Instance, err error) {
		if err != nil {
			t.Errorf("a value was lost: %v", err)
		}
		chosen <- i
	}); err != nil {
		t.Fatal(err)
	}
	return <-chosen
}

// start starts the third member again.
func (r *repairCluster) start(t *testing.T) (*node, error) {
	t.Helper()
	l, err := wal.Open(wal.Options{FS: r.disk, Dir: "/log", SegmentSize: 16 << 20, Salvage: true})
	if err != nil {
		t.Fatal(err)
	}
	h := New(Options{Log: l, Sender: port{r.net, 3}, Logger: slog.New(slog.DiscardHandler)})
	n := &node{host: h, log: l}
	t.Cleanup(n.close)
	n.group, err = h.Start(0, paxos.Defaults(3, jitter(t, 3)))
	if err == nil {
		r.net.mu.Lock()
		r.net.hosts[3] = h
		r.net.mu.Unlock()
	}
	return n, err
}

func (r *repairCluster) readAll(t *testing.T, n *node) {
	t.Helper()
	if err := n.group.WaitChosen(t.Context(), r.at[len(r.at)-1]); err != nil {
		t.Fatal(err) // the member should have learned from the leader again that the instance is chosen
	}
	for k, i := range r.at {
		e, err := n.group.Read(i)
		if err != nil || !bytes.Equal(e.Data, r.value(k)) {
			t.Fatalf("read instance %d: %v, %v", i, e, err)
		}
	}
}

func TestBitRotIsRepairedOnRead(t *testing.T) {
	t.Parallel()
	r := startRepairCluster(t)
	n, err := r.start(t)
	if err != nil {
		t.Fatal(err)
	}
	corruptValue(t, r.disk, r.value(3))
	corruptValue(t, r.disk, r.value(7))
	r.readAll(t, n)
	n.close()
	again, err := r.start(t) // the repaired entries are in the log
	if err != nil {
		t.Fatal(err)
	}
	if ds := again.log.Damages(); len(ds) != 0 {
		t.Errorf("the log is still damaged: %v", ds)
	}
	r.readAll(t, again)
}

func TestScrubRepairsUnreadEntries(t *testing.T) {
	t.Parallel()
	r := startRepairCluster(t)
	n, err := r.start(t)
	if err != nil {
		t.Fatal(err)
	}
	corruptValue(t, r.disk, r.value(0))
	corruptValue(t, r.disk, r.value(19))
	n.host.Scrub(t.Context(), n.group)
	for _, i := range r.at {
		if _, err := n.log.Read(0, uint64(i)); err != nil {
			t.Error(err)
		}
	}
}

func TestBitRotFoundAtStartupIsRepaired(t *testing.T) {
	t.Parallel()
	r := startRepairCluster(t)
	corruptValue(t, r.disk, r.value(5))
	n, err := r.start(t)
	if err != nil {
		t.Fatal(err)
	}
	if ds := n.log.Damages(); len(ds) != 1 {
		t.Fatalf("the log is not damaged as planned: %v", ds)
	}
	r.readAll(t, n)
}

// TestDamagedVotePreventsStart damages an entry that is accepted but not known to be chosen. Other
// members cannot restore that entry, so the member must not vote again.
func TestDamagedVotePreventsStart(t *testing.T) {
	t.Parallel()
	r := startRepairCluster(t)
	l, err := wal.Open(wal.Options{FS: r.disk, Dir: "/log", SegmentSize: 16 << 20})
	if err != nil {
		t.Fatal(err)
	}
	vote := paxos.Entry{Instance: r.last + 2, Ballot: paxos.Ballot{Round: 9, Node: 1}, Kind: paxos.Normal, Data: []byte("a vote that counts")}
	if _, err := l.Append(wal.Record{Kind: wal.KindEntry, Index: uint64(vote.Instance), Payload: paxos.AppendEntry(nil, vote)}); err != nil {
		t.Fatal(err)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	corruptValue(t, r.disk, vote.Data)
	if _, err := r.start(t); !errors.Is(err, replica.ErrDamaged) {
		t.Fatalf("a member that lost its vote starts: %v", err)
	}
}

package host

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/vfs"
	"github.com/phxsql/phxsql/wal"
)

// TestProposalsFailOnlyWhileDiskIsFull fills the leader's disk. Proposals fail with ErrDiskFull,
// chosen entries stay readable, and the group recovers once there is free space.
func TestProposalsFailOnlyWhileDiskIsFull(t *testing.T) {
	t.Parallel()
	disks := map[int]*vfs.Mem{}
	net := newNetwork(longLease)
	_, nodes := startOn(t, net, func(id int) (vfs.FS, string) {
		disks[id] = vfs.NewMem()
		return disks[id], "/log"
	})
	lead := waitLeader(t, nodes...)
	var disk *vfs.Mem
	for k, n := range nodes {
		if n == lead {
			disk = disks[k+1]
		}
	}
	disk.SetFreeSpace(1000)
	results := make(chan error, 1000)
	pending, proposed := 0, 0
	tryPropose := func() error {
		err := lead.group.TryPropose(make([]byte, 1<<20), func(_ paxos.Instance, err error) { results <- err })
		if err == nil {
			pending, proposed = pending+1, proposed+1
		}
		return err
	}
	deadline := time.After(90 * time.Second)
	for refused := false; !refused; {
		switch err := tryPropose(); {
		case errors.Is(err, ErrDiskFull):
			refused = true
		case err != nil:
			t.Fatal(err)
		case proposed > 100:
			t.Fatal("100 MiB fit into a full disk")
		}
		for pending >= 4 && !lead.host.DiskFull() { // limit pending proposals, so that a slow machine keeps up
			select {
			case err := <-results:
				if err != nil {
					t.Fatal(err)
				}
				pending--
			case <-time.After(5 * time.Millisecond): // poll DiskFull again
			case <-deadline:
				t.Fatal("timed out waiting for a result or a full disk")
			}
		}
	}
	if _, err := lead.group.Read(1); err != nil {
		t.Errorf("read on a full disk: %v", err)
	}
	disk.SetFreeSpace(-1)
	for ; pending > 0; pending-- {
		select {
		case err := <-results:
			if err != nil && lead.group.Leader().Leader == 0 {
				t.Fatal(err)
			}
		case <-deadline:
			t.Fatal("earlier proposals did not complete")
		}
	}
	for lead.host.DiskFull() {
		select {
		case <-time.After(5 * time.Millisecond):
		case <-deadline:
			t.Fatal("the log does not notice the free space")
		}
	}
	next := waitLeader(t, nodes...)
	if propose(t, next, 0, 10) != 10 {
		t.Error("proposals are not chosen after the disk has free space again")
	}
}

// slowLog is a log whose Sync method a test can block. While the field armed is true, each Sync
// waits until the test sends an error, or nil, on syncResult.
type slowLog struct {
	*wal.Log
	armed      atomic.Bool
	syncResult chan error
}

func (l *slowLog) Sync() (wal.LSN, error) {
	if l.armed.Load() {
		if err := <-l.syncResult; err != nil {
			return l.Durable(), err
		}
	}
	return l.Log.Sync()
}

// TestBlockedProposalFailsWhenDiskFillsUp fills the disk while TryPropose is blocked on the full
// queue. The queue then no longer drains, so TryPropose must fail instead of waiting.
func TestBlockedProposalFailsWhenDiskFillsUp(t *testing.T) {
	slow := &slowLog{syncResult: make(chan error)}
	h, list := startSingleMemberGroups(t, 1, 0, func(l *wal.Log) Log { slow.Log = l; return slow })
	g := list[0].group
	slow.armed.Store(true)
	value := make([]byte, 1<<20)
	refused := make(chan error, 1)
	go func() {
		for {
			if err := g.TryPropose(value, func(paxos.Instance, error) {}); err != nil {
				refused <- err
				return
			}
		}
	}()
	queued := func() bool {
		g.inbox.mu.Lock()
		defer g.inbox.mu.Unlock()
		return g.inbox.queue.bytes >= maxQueued
	}
	testenv.Eventually(t, "a full queue", queued)
	slow.syncResult <- wal.ErrNoSpace
	if err := <-refused; !errors.Is(err, ErrDiskFull) {
		t.Fatalf("the blocked proposer got %v", err)
	}
	close(slow.syncResult) // the sync is tried again, and succeeds
	testenv.Eventually(t, "the log to notice the free space", func() bool { return !h.DiskFull() })
	if propose(t, list[0], 0, 10) != 10 {
		t.Error("proposals are not chosen after the disk has free space again")
	}
}

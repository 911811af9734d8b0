package node

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/paxos"
)

// sums is a state machine that records the size and hash of each value.
type sums struct {
	mu  sync.Mutex
	at  paxos.Instance
	got []sum
}

type sum struct {
	size int
	hash [32]byte
}

func sumOf(b []byte) sum { return sum{len(b), sha256.Sum256(b)} }

func (s *sums) Applied() paxos.Instance { return s.at }

func (s *sums) Apply(i paxos.Instance, value []byte) any {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.got = append(s.got, sumOf(value))
	return len(value)
}

func (s *sums) last() sum {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.got) == 0 {
		return sum{}
	}
	return s.got[len(s.got)-1]
}

func newSums(t *testing.T) (*cluster, map[paxos.NodeID]*sums) {
	all := map[paxos.NodeID]*sums{}
	return newCluster(t, func(c *cluster) {
		c.segment, c.lease = 64<<20, longLease
		c.machine = func(id paxos.NodeID, _ *recorder) StateMachine {
			all[id] = &sums{}
			return all[id]
		}
	}), all
}

// put proposes a value until it is known to be applied. It retries on ErrNotLeader, because leaders
// change on a busy machine. The retry is safe, because that error means that the value was not
// applied.
func (c *cluster) put(value []byte) paxos.Instance {
	c.t.Helper()
	ctx := testContext(c.t)
	for {
		i, size, err := c.leader(0).Propose(ctx, 0, value)
		if err == nil && size == len(value) {
			return i
		}
		if !errors.Is(err, ErrNotLeader) {
			c.t.Fatalf("%d bytes: applied %v, %v", len(value), size, err)
		}
	}
}

func pattern(size int) []byte {
	b := make([]byte, size)
	for i := 0; i+8 <= size; i += 8 {
		binary.LittleEndian.PutUint64(b[i:], uint64(i)*0x9e3779b97f4a7c15)
	}
	return b
}

func TestLargeValuesAreReassembled(t *testing.T) {
	testenv.NotShort(t)
	t.Parallel()
	c, all := newSums(t)
	for _, value := range [][]byte{
		pattern(chunkSize), pattern(chunkSize + 1), pattern(3 * chunkSize), pattern(5*chunkSize - 1),
		append(bytes.Clone(chunkMagic), "looks like a piece"...), chunkMagic, nil,
	} {
		i := c.put(value)
		for id, n := range c.nodes {
			if err := n.WaitApplied(testContext(t), 0, i); err != nil {
				t.Fatal(err)
			}
			if got := all[id].last(); got != sumOf(value) {
				t.Fatalf("node %d applied %d bytes for %d", id, got.size, len(value))
			}
			if got, ok, err := n.Read(0, i); err != nil || !ok || !bytes.Equal(got, value) {
				t.Fatalf("node %d reads %d bytes for %d: %v, %v", id, len(got), len(value), ok, err)
			}
		}
	}
}

// TestSmallValuesDoNotInterleaveWithChunks checks that concurrent proposals never come between the
// chunks of a large value.
func TestSmallValuesDoNotInterleaveWithChunks(t *testing.T) {
	testenv.NotShort(t)
	t.Parallel()
	c, all := newSums(t)
	var wg sync.WaitGroup
	for k := range 24 {
		wg.Go(func() {
			for range 5 {
				size := 100 + k
				if k%8 == 0 {
					size = 4*chunkSize + k
				}
				c.put(pattern(size))
			}
		})
	}
	wg.Wait()
	for id, n := range c.nodes {
		if err := n.WaitApplied(testContext(t), 0, c.leader(0).groups[0].log.Chosen()); err != nil {
			t.Fatal(err)
		}
		if got := len(all[id].got); got != 24*5 {
			t.Fatalf("node %d applied %d values", id, got)
		}
	}
}

// TestValueWithMissingChunksIsNotApplied checks that a chunked value is not applied if some chunks
// are missing, or if another value comes between its chunks.
func TestValueWithMissingChunksIsNotApplied(t *testing.T) {
	testenv.NotShort(t)
	t.Parallel()
	c, all := newSums(t)
	n := c.leader(0)
	value := pattern(3 * chunkSize)
	part := func(k uint32) []byte {
		p := chunk{value: [16]byte{7}, index: k, count: 3, size: uint64(len(value)), data: value[k*chunkSize : (k+1)*chunkSize]}
		return p.encode()
	}
	raw := func(b []byte) outcome {
		g := n.groups[0]
		if err := g.gate.Acquire(testContext(t), 1); err != nil {
			t.Fatal(err)
		}
		return g.proposeOne(testContext(t), b, 1)
	}
	for _, k := range []uint32{0, 1} {
		if o := raw(part(k)); !errors.Is(o.err, errVoid) {
			t.Fatalf("chunk %d alone: %+v", k, o)
		}
	}
	if _, _, err := n.Propose(testContext(t), 0, []byte("between")); err != nil {
		t.Fatal(err)
	}
	if o := raw(part(2)); !errors.Is(o.err, errVoid) {
		t.Fatalf("the last chunk of an interrupted value: %+v", o)
	}
	broken := part(2)
	if o := raw(broken[:50]); !errors.Is(o.err, errVoid) {
		t.Fatalf("a truncated chunk: %+v", o)
	}
	i, _, err := n.Propose(testContext(t), 0, []byte("behind"))
	if err != nil {
		t.Fatal(err)
	}
	for id, n := range c.nodes {
		if err := n.WaitApplied(testContext(t), 0, i); err != nil {
			t.Fatal(err)
		}
		if got := all[id].got; len(got) != 2 || got[1] != sumOf([]byte("behind")) {
			t.Fatalf("node %d applied %v", id, got)
		}
	}
}

// TestLargeValueIsAtomicAcrossLeadershipTransfer transfers leadership while a large value is being
// proposed. Either all nodes or no node must apply the value, in agreement with the result of
// Propose.
func TestLargeValueIsAtomicAcrossLeadershipTransfer(t *testing.T) {
	testenv.NotShort(t)
	t.Parallel()
	c, all := newSums(t)
	lead := c.leader(0)
	value := pattern(48 * chunkSize)
	done := make(chan error, 1)
	go func() {
		_, _, err := lead.Propose(testContext(t), 0, value)
		done <- err
	}()
	testenv.Eventually(t, "first pieces", func() bool { return lead.groups[0].log.Chosen() > 6 })
	if err := lead.Transfer(0, 0); err != nil {
		t.Fatal(err)
	}
	err := <-done
	testenv.Eventually(t, "another leader", func() bool { n := c.leading(0); return n != nil && n != lead })
	i, _, perr := c.leader(0).Propose(testContext(t), 0, []byte("next"))
	if perr != nil {
		t.Fatal(perr)
	}
	var first []sum
	for id, n := range c.nodes {
		if err := n.WaitApplied(testContext(t), 0, i); err != nil {
			t.Fatal(err)
		}
		if first == nil {
			first = all[id].got
		}
		if got := all[id].got; len(got) != len(first) || (err == nil && len(got) != 2) || (errors.Is(err, ErrNotLeader) && len(got) != 1) {
			t.Fatalf("node %d applied %d values, its proposer got %v", id, len(got), err)
		}
	}
	t.Logf("the proposer got: %v", err)
}

// TestValueOf200MiBIsReplicated replicates a very large value, and logs the memory used by the
// proposer and three members.
func TestValueOf200MiBIsReplicated(t *testing.T) {
	testenv.OnlyFull(t)
	testenv.NotShort(t) // 600 MiB of log
	c, all := newSums(t)
	size := 200 << 20
	if raced {
		size /= 5
	}
	value := pattern(size)
	want := sumOf(value)
	begun := time.Now()
	i := c.put(value)
	lasted := time.Since(begun)
	for id, n := range c.nodes {
		if err := n.WaitApplied(testContext(t), 0, i); err != nil {
			t.Fatal(err)
		}
		if len(all[id].got) != 1 || all[id].last() != want {
			t.Fatalf("node %d applied something else", id)
		}
	}
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	t.Logf("chosen and applied after %v; heap of proposer and three members: %d MiB from the system", lasted.Round(time.Millisecond), m.HeapSys>>20)
}

func FuzzDecodeChunk(f *testing.F) {
	p := chunk{count: 1, size: 3, data: []byte("abc")}
	f.Add(p.encode())
	f.Add(chunkMagic)
	f.Add([]byte("whole"))
	f.Fuzz(func(t *testing.T, b []byte) {
		p, isChunk := decodeChunk(b)
		if isChunk && p.count > 0 && !bytes.Equal(p.encode(), b) {
			t.Fatalf("%x is decoded to %+v", b, p)
		}
	})
}

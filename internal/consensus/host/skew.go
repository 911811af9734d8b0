package host

import (
	"encoding/binary"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/phxsql/phxsql/paxos"
	"golang.org/x/sys/unix"
)

// EnvSkew is the environment variable with the path of a file that skews a node's clock. Only fault
// drills set it.
const EnvSkew = "PHXSQL_DRILL_CLOCK"

// Skew is a clock error injected by a fault drill.
type Skew struct {
	PPM   int64         // rate error in parts per million; positive is fast, negative is slow
	Ahead time.Duration // total of all forward jumps; never decreases
}

// skewSize is the size of a file that holds a Skew:
//
//	0        8        16
//	| PPM    | Ahead  |    two's complement, little endian; Ahead in nanoseconds
const skewSize = 16

// WriteSkew updates, in place, the file that a SkewedClock reads. The change takes effect
// immediately.
func WriteSkew(path string, s Skew) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("write clock skew: %w", err)
	}
	defer f.Close()
	var b [skewSize]byte
	binary.LittleEndian.PutUint64(b[:], uint64(s.PPM))
	binary.LittleEndian.PutUint64(b[8:], uint64(s.Ahead))
	if _, err := f.WriteAt(b[:], 0); err != nil {
		return fmt.Errorf("write clock skew: %w", err)
	}
	return nil
}

// SkewedClock returns a clock that applies the Skew currently stored in the file. The clock never
// runs backward. The file stays mapped into memory.
func SkewedClock(path string) (func() paxos.Time, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("open clock skew file: %w", err)
	}
	defer f.Close()
	if st, err := f.Stat(); err != nil {
		return nil, fmt.Errorf("open clock skew file: %w", err)
	} else if st.Size() < skewSize {
		return nil, fmt.Errorf("open clock skew file: %s has fewer than %d bytes", path, skewSize)
	}
	b, err := unix.Mmap(int(f.Fd()), 0, skewSize, unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return nil, fmt.Errorf("open clock skew file: %w", err)
	}
	c := &skewedClock{real: Boottime}
	return func() paxos.Time {
		return c.read(Skew{int64(binary.LittleEndian.Uint64(b)), time.Duration(binary.LittleEndian.Uint64(b[8:]))})
	}, nil
}

// skewedClock is a clock with an injected error. It computes each reading from the time that has
// passed since the skew last changed.
type skewedClock struct {
	real func() paxos.Time

	mu    sync.Mutex
	skew  Skew
	since paxos.Time // real time when the skew last changed
	shown paxos.Time // this clock's reading when the skew last changed
	begun bool
}

func (c *skewedClock) read(s Skew) paxos.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.real()
	if !c.begun {
		c.begun = true
		c.skew = s
		c.since = now
		c.shown = now
	}
	shown := c.at(now)
	if s != c.skew {
		shown += paxos.Time(max(0, s.Ahead-c.skew.Ahead))
		c.skew = s
		c.since = now
		c.shown = shown
	}
	return shown
}

// at returns the clock reading at a real time, using the current skew.
func (c *skewedClock) at(now paxos.Time) paxos.Time {
	passed := now - c.since
	return c.shown + passed + passed/1_000_000*paxos.Time(c.skew.PPM) + passed%1_000_000*paxos.Time(c.skew.PPM)/1_000_000
}

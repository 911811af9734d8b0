package runaway

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"strconv"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/proc"
)

// ForMemory returns a Guard that ends a statement shortly before the kernel would kill mysqld.
//
// MySQL's connection_memory_limit is no substitute. A fixed limit either fails statements for which there is
// enough memory, or misses several that exhaust it together.
func ForMemory(o Options) *Guard {
	return &Guard{o: o, resource: memory{}, limits: limits{reserve: 48 << 20, least: 16 << 20}, name: "memory", code: wire.CodeOutOfResources}
}

// memory is the memory of the machine, or of the node's cgroup.
type memory struct{}

func (memory) free() (int64, bool) { return proc.AvailableMemory() }

// measure divides the growth of the server's resident memory among the statements, in proportion to the page
// faults of their threads. The faults alone would not do: pages differ in size, and may have been freed again.
func (memory) measure(_ context.Context, before, now *sample) error {
	stat, err := proc.StatOf(now.pid)
	if err != nil {
		return err
	}
	now.resident, now.counter = stat.Resident, pageFaults(fmt.Sprintf("/proc/%d/stat", now.pid))
	perFault := float64(now.resident-before.resident) / float64(max(1, now.counter-before.counter))
	for id, s := range now.sessions {
		if s.running {
			s.counter = pageFaults(fmt.Sprintf("/proc/%d/task/%d/stat", now.pid, s.thread))
		}
		if old := before.sessions[id]; s.continues(old) {
			s.estimate = max(0, old.estimate+int64(perFault*float64(max(0, s.counter-old.counter))))
		}
	}
	return nil
}

// pageFaults returns the minor page faults of a process or thread, or 0 if that has exited.
func pageFaults(file string) (n int64) {
	const minorFaults = 7 // among the fields after the name
	text, _ := os.ReadFile(file)
	if fields := bytes.Fields(text[bytes.LastIndexByte(text, ')')+1:]); len(fields) > minorFaults {
		n, _ = strconv.ParseInt(string(fields[minorFaults]), 10, 64)
	}
	return n
}

package runaway

import (
	"context"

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

func (memory) free(context.Context, int) (free, level int64, known bool) {
	free, known = proc.AvailableMemory()
	return free, free, known
}

// measure divides the growth of the server's resident memory among the statements, in proportion to the page
// faults of their threads. The faults alone would not do: pages differ in size, and may have been freed again.
func (memory) measure(_ context.Context, before, now *sample) error {
	stat, err := proc.StatOf(now.pid)
	if err != nil {
		return err
	}
	now.resident, now.counter = stat.Resident, stat.Faults
	perFault := float64(now.resident-before.resident) / float64(max(1, now.counter-before.counter))
	for id, s := range now.sessions {
		if s.running {
			thread, _ := proc.ThreadStat(now.pid, s.thread) // zero if the thread has exited
			s.counter = thread.Faults
		}
		if old := before.sessions[id]; s.continues(old) {
			s.estimate = max(0, old.estimate+int64(perFault*float64(max(0, s.counter-old.counter))))
		}
	}
	return nil
}

package mysqld

import (
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/platform/proc"
)

const (
	// diskBoundRate is the rate of disk reads, in bytes per second, from which the applier is taken to
	// wait for the disk: 100 pages.
	diskBoundRate = 100 * 16 << 10
	// diskSampling is the shortest interval over which that rate is measured.
	diskSampling = time.Second
)

// cpuBoundWorkers is one per core. With cached data, more only add context switches.
func cpuBoundWorkers() int { return min(max(2, proc.CPUs()), 16) }

// applierWorkers is the number of replication worker threads. Each has one disk read in flight at most.
func applierWorkers() int { return min(4*cpuBoundWorkers(), 32) }

// Parallelism returns a function that reports how many transactions the server should apply
// concurrently: one per core, or one per worker while it is disk-bound. The function is cheap, and
// safe for concurrent use.
func (s *Server) Parallelism() func() (workers int, diskBound bool) {
	return parallelism(func() (uint64, error) { return proc.DiskRead(s.PID()) })
}

func parallelism(diskRead func() (uint64, error)) func() (int, bool) {
	var mu sync.Mutex
	var sampled time.Time
	var before uint64
	var workers int
	return func() (int, bool) {
		mu.Lock()
		defer mu.Unlock()
		elapsed := time.Since(sampled)
		if elapsed < diskSampling {
			return workers, workers > cpuBoundWorkers()
		}
		read, err := diskRead()
		workers = cpuBoundWorkers()
		// The counter restarts with the server.
		if err == nil && read > before && float64(read-before) >= diskBoundRate*elapsed.Seconds() {
			workers = applierWorkers()
		}
		sampled, before = time.Now(), read
		return workers, workers > cpuBoundWorkers()
	}
}

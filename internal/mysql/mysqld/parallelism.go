package mysqld

import (
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/platform/proc"
)

const (
	// diskBoundRate is the rate of disk reads, in bytes per second, at which the applier counts as
	// disk-bound. It equals 100 pages per second.
	diskBoundRate = 100 * 16 << 10
	// diskSampling is the shortest interval over which the rate of disk reads is measured.
	diskSampling = time.Second
)

// cpuBoundWorkers returns how many transactions the applier should run concurrently when the data
// is cached: one per core, but at least 2 and at most 16. More would only add context switches.
func cpuBoundWorkers() int { return min(max(2, proc.CPUs()), 16) }

// applierWorkers returns the number of replication worker threads. It is higher than
// cpuBoundWorkers, because each worker issues at most one disk read at a time.
func applierWorkers() int { return min(4*cpuBoundWorkers(), 32) }

// Parallelism returns a function that reports how many transactions the server should apply
// concurrently. The number is normally one per CPU core. While the server is disk-bound, it is the
// number of applier worker threads, which is higher. The returned function is cheap, and safe for
// concurrent use.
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
		// The count of bytes read can decrease, because it restarts from zero when the server
		// restarts.
		if err == nil && read > before && float64(read-before) >= diskBoundRate*elapsed.Seconds() {
			workers = applierWorkers()
		}
		sampled, before = time.Now(), read
		return workers, workers > cpuBoundWorkers()
	}
}

package main

import (
	"os"
	"syscall"
	"time"

	"github.com/prometheus/procfs"

	"github.com/phxsql/phxsql/internal/platform/proc"
)

// cpuTime returns the CPU time that this process and its descendants have used so far. On a busy
// machine it is more meaningful than elapsed time.
func cpuTime() time.Duration {
	all := map[int]proc.Stat{}
	processes, _ := procfs.AllProcs()
	for _, p := range processes {
		if s, err := proc.StatOf(p.PID); err == nil { // an error means that the process has exited
			all[p.PID] = s
		}
	}
	total := time.Duration(0)
	for pid, s := range all {
		for p := pid; p > 1; p = all[p].Parent {
			if p == os.Getpid() {
				total += s.Busy
				break
			}
		}
	}
	var ended syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_CHILDREN, &ended) == nil {
		total += time.Duration(ended.Utime.Nano() + ended.Stime.Nano())
	}
	return total
}

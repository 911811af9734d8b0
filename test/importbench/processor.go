package main

import (
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/phxsql/phxsql/internal/platform/proc"
)

// processorTime is what this process, its children and theirs have used so far. It says more than a
// clock on a machine that does other things, too.
func processorTime() time.Duration {
	all := map[int]proc.Stat{}
	folders, _ := filepath.Glob("/proc/[0-9]*") // the pattern is right
	for _, path := range folders {
		pid, _ := strconv.Atoi(filepath.Base(path))
		if s, err := proc.StatOf(pid); err == nil { // else it has ended
			all[pid] = s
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

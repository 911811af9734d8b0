package operations

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/platform/proc"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

const sampleEvery = 200 * time.Millisecond

// usage is the resource usage of the descendants of the test process.
type usage struct {
	cpu       time.Duration // total CPU time; omits the time that an exited process used after its last sample
	agentPeak int64         // the peak resident bytes of any phxsql process since its start
}

// watchProcesses samples all descendants of the test process until stop is called.
func watchProcesses() (stop func() usage) {
	var used usage
	busy := map[int]time.Duration{}
	sample := func() {
		for _, pid := range descendants(os.Getpid()) {
			if stat, err := proc.StatOf(pid); err == nil {
				used.cpu, busy[pid] = used.cpu+stat.Busy-busy[pid], stat.Busy
			}
			if exe, _ := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid)); exe == fixture.Program {
				used.agentPeak = max(used.agentPeak, fixture.PeakMemory(pid))
			}
		}
	}
	sample()
	used.cpu = 0
	ctx, cancel := context.WithCancel(context.Background())
	result := make(chan usage)
	go func() {
		for retry.Sleep(ctx, sampleEvery) == nil {
			sample()
		}
		sample()
		result <- used
	}()
	return func() usage {
		cancel()
		return <-result
	}
}

func descendants(pid int) (all []int) {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
	for _, path := range threads {
		list, _ := os.ReadFile(path) // the thread may have exited
		for field := range strings.FieldsSeq(string(list)) {
			if child, err := strconv.Atoi(field); err == nil {
				all = append(append(all, child), descendants(child)...)
			}
		}
	}
	return all
}

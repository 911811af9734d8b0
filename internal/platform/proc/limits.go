package proc

import (
	"fmt"
	"io/fs"
	"os"
	"runtime"
	"strconv"
	"strings"
)

// cpus is read before Adapt changes it. The runtime derives it from the CPU limit of the cgroup.
var cpus = min(runtime.GOMAXPROCS(0), runtime.NumCPU())

// CPUs returns how many processors this process and its children can keep busy.
func CPUs() int { return cpus }

// MemoryLimit returns the memory limit of the container in bytes, or 0 if there is none.
func MemoryLimit() int64 { return memoryLimit(os.DirFS("/sys/fs/cgroup")) }

// Memory returns the memory that this process and its children can use in bytes, or 0 if that is
// unknown. System containers virtualize /proc/meminfo, whereas sysinfo(2) reports the host.
func Memory() int64 { return memory(os.DirFS("/proc"), MemoryLimit()) }

func memory(proc fs.FS, limit int64) int64 {
	b, _ := fs.ReadFile(proc, "meminfo") // without it, only the limit is known
	var kib int64
	if _, err := fmt.Sscanf(string(b), "MemTotal: %d kB", &kib); err != nil || limit > 0 && limit < kib<<10 {
		return limit
	}
	return kib << 10
}

// noMemoryLimit is below the value with which cgroup v1 says that there is no limit.
const noMemoryLimit = 1 << 60

// memoryLimit reads the root of the cgroup file system, which in a container is its own cgroup.
func memoryLimit(cgroup fs.FS) int64 {
	for _, name := range []string{"memory.max", "memory/memory.limit_in_bytes"} {
		b, _ := fs.ReadFile(cgroup, name) // each version of cgroups has one of the files
		if n, err := strconv.ParseInt(strings.TrimSpace(string(b)), 10, 64); err == nil && n < noMemoryLimit {
			return n
		}
	}
	return 0
}

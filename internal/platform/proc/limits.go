package proc

import (
	"cmp"
	"io/fs"
	"os"
	"path"
	"runtime"
	"strconv"
	"strings"
)

// cpus is the number of usable CPUs. It is based on the initial GOMAXPROCS, which the runtime
// derives from the CPU limit of the cgroup.
var cpus = min(runtime.GOMAXPROCS(0), runtime.NumCPU())

// CPUs returns how many processors this process and its children can keep busy.
func CPUs() int { return cpus }

// MemoryLimit returns the memory limit of the container in bytes, or 0 if there is none. It reads
// only the root cgroup, so it misses a limit on a systemd service. CurrentLimits includes that
// limit.
func MemoryLimit() int64 { return memoryLimit(os.DirFS("/sys/fs/cgroup")) }

// Memory returns how many bytes of memory this process and its children can use, or 0 if that is
// unknown. It reads /proc/meminfo rather than calling sysinfo(2). In a system container,
// /proc/meminfo shows the container's memory, but sysinfo reports the host's memory.
func Memory() int64 { return lowestKnown(MachineMemory(), MemoryLimit()) }

// lowestKnown returns the lower of two amounts. Zero stands for an unknown amount.
func lowestKnown(a, b int64) int64 { return cmp.Or(min(a, b), a, b) }

// noMemoryLimit is a threshold: a memory limit of this size or more is treated as unlimited. Cgroup
// v1 reports "no limit" as a number above this threshold.
const noMemoryLimit = 1 << 60

// memoryLimit reads the memory limit at the root of the cgroup file system. In a container, that
// root is the container's own cgroup.
func memoryLimit(cgroup fs.FS) int64 {
	return cmp.Or(memoryLimitIn(cgroup, "."), memoryLimitIn(cgroup, "memory"))
}

// memoryLimitIn returns the memory limit of one cgroup, or 0 if it has none.
func memoryLimitIn(cgroup fs.FS, dir string) int64 {
	for _, name := range []string{"memory.max", "memory.limit_in_bytes"} {
		b, _ := fs.ReadFile(cgroup, path.Join(dir, name)) // only one of the files exists, depending on the cgroup version
		if n, err := strconv.ParseInt(strings.TrimSpace(string(b)), 10, 64); err == nil && n < noMemoryLimit {
			return n
		}
	}
	return 0
}

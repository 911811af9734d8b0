package proc

import (
	"io/fs"
	"os"
	"path"
	"strconv"
	"strings"
)

// AvailableMemory returns how many more bytes this process and its children can allocate before the kernel
// kills a process for lack of memory. The page cache and usable swap space count as available. The
// result is false if the amount is unknown.
func AvailableMemory() (int64, bool) {
	return availableMemory(os.DirFS("/proc"), os.DirFS("/sys/fs/cgroup"))
}

func availableMemory(proc, cgroup fs.FS) (int64, bool) {
	machine := namedNumbers(proc, "meminfo")
	kib, known := machine["MemAvailable:"]
	swap := machine["SwapFree:"] << 10
	available := kib<<10 + swap
	membership, _ := fs.ReadFile(proc, "self/cgroup") // if this fails, only the root cgroup is read
	for _, dir := range cgroupDirs(string(membership), "memory") {
		if left, ok := unusedIn(cgroup, dir, "memory.swap.max", "memory.swap.current"); ok {
			swap = min(swap, left)
		}
		left, ok := unusedIn(cgroup, dir, "memory.max", "memory.current")
		prefix := ""
		if !ok { // cgroup v1
			left, ok = unusedIn(cgroup, dir, "memory.limit_in_bytes", "memory.usage_in_bytes")
			prefix = "total_"
		}
		if !ok {
			continue
		}
		left += swap
		if withSwap, ok := unusedIn(cgroup, dir, "memory.memsw.limit_in_bytes", "memory.memsw.usage_in_bytes"); ok {
			left = min(left, withSwap)
		}
		if stat := namedNumbers(cgroup, path.Join(dir, "memory.stat")); len(stat) > 0 {
			available = min(available, left+stat[prefix+"active_file"]+stat[prefix+"inactive_file"]+stat["slab_reclaimable"])
		}
	}
	return available, known
}

// unusedIn returns the difference between a cgroup's limit and its usage, or false if there is no such limit.
func unusedIn(cgroup fs.FS, dir, limitFile, usageFile string) (int64, bool) {
	var values [2]int64
	for i, name := range []string{limitFile, usageFile} {
		b, _ := fs.ReadFile(cgroup, path.Join(dir, name)) // a missing file is not a number
		n, err := strconv.ParseInt(strings.TrimSpace(string(b)), 10, 64)
		if err != nil || n >= noMemoryLimit {
			return 0, false
		}
		values[i] = n
	}
	return values[0] - values[1], true
}

// namedNumbers reads a file whose lines begin with a name and a number. A missing file counts as empty.
func namedNumbers(dir fs.FS, name string) map[string]int64 {
	numbers := map[string]int64{}
	b, _ := fs.ReadFile(dir, name)
	for line := range strings.Lines(string(b)) {
		if fields := strings.Fields(line); len(fields) >= 2 {
			numbers[fields[0]], _ = strconv.ParseInt(fields[1], 10, 64)
		}
	}
	return numbers
}

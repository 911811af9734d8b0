package proc

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
)

// cgroupDirs returns the directories below /sys/fs/cgroup that can hold this process's files for a
// cgroup controller, such as "memory". The parameter membership is the content of
// /proc/self/cgroup. The list begins with the process's own cgroup, and continues with its
// ancestors. It always ends with the root, which in a container is the container's own cgroup. It
// can include directories that do not exist.
func cgroupDirs(membership, controller string) (dirs []string) {
	root, own := ".", "/" // cgroup v2
	for line := range strings.Lines(membership) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(fields) < 3 {
			continue
		}
		if slices.Contains(strings.Split(fields[1], ","), controller) { // cgroup v1
			root, own = controller, fields[2]
			break
		}
		if fields[1] == "" {
			own = fields[2]
		}
	}
	for dir := path.Join("/", own); dir != "/"; dir = path.Dir(dir) {
		dirs = append(dirs, path.Join(root, dir))
	}
	return append(dirs, root)
}

// Limits are the resources that this process and its children can use together.
type Limits struct {
	CPUs   float64
	Memory int64 // in bytes; 0 if unknown
}

// CurrentLimits returns the effective CPU and memory limits. Each is the lowest of the limits that
// come from the machine, the CPU affinity, this process's cgroup and that cgroup's ancestors. The
// limits can change while the process runs.
func CurrentLimits() Limits {
	membership, _ := os.ReadFile("/proc/self/cgroup") // if this fails, only the root cgroup is read
	machine := Limits{CPUs: float64(allowedCPUs()), Memory: MachineMemory()}
	return machine.within(os.DirFS("/sys/fs/cgroup"), string(membership))
}

// within returns l, lowered to the CPU and memory limits of a process's cgroups. The parameter
// membership is the content of /proc/self/cgroup.
func (l Limits) within(cgroup fs.FS, membership string) Limits {
	for _, dir := range cgroupDirs(membership, "memory") {
		if n := memoryLimitIn(cgroup, dir); n > 0 && (n < l.Memory || l.Memory == 0) {
			l.Memory = n
		}
	}
	for _, dir := range cgroupDirs(membership, "cpu") {
		var text []byte
		for _, name := range []string{"cpu.max", "cpu.cfs_quota_us", "cpu.cfs_period_us"} {
			b, _ := fs.ReadFile(cgroup, path.Join(dir, name)) // cgroup v2 has the first file, and v1 the other two
			text = append(text, b...)
		}
		var quota, period int64
		if _, err := fmt.Sscan(string(text), &quota, &period); err == nil && quota > 0 && period > 0 {
			l.CPUs = min(l.CPUs, float64(quota)/float64(period))
		}
	}
	return l
}

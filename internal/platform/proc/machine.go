package proc

import (
	"os"
	"strings"

	"github.com/prometheus/procfs"
)

// BootID returns the kernel's boot ID, or "" if it is unavailable. All containers of a machine have
// the same ID, and each boot changes it.
func BootID() string {
	b, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(b))
}

// MachineMemory returns the machine's memory in bytes regardless of cgroups, or 0 if that is unknown.
func MachineMemory() int64 {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return 0
	}
	info, err := proc.Meminfo()
	if err != nil || info.MemTotalBytes == nil {
		return 0
	}
	return int64(*info.MemTotalBytes)
}

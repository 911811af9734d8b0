package proc

import (
	"os"
	"strings"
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
func MachineMemory() int64 { return memory(os.DirFS("/proc"), 0) }

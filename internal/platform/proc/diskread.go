package proc

import (
	"fmt"
	"os"
	"strings"
)

// DiskRead returns how many bytes a process has read from storage (read_bytes in /proc/PID/io).
// Reads from the page cache do not count.
func DiskRead(pid int) (uint64, error) {
	read, _, err := diskIO(pid)
	return read, err
}

// diskIO returns how many bytes a process has read from storage, and has caused to be written to it.
func diskIO(pid int) (read, written uint64, err error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
	if err == nil {
		_, values, _ := strings.Cut(string(text), "read_bytes:")
		_, err = fmt.Sscanf(values, "%d\nwrite_bytes: %d", &read, &written)
	}
	if err != nil {
		return 0, 0, fmt.Errorf("read I/O counters of process %d: %w", pid, err)
	}
	return read, written, nil
}

package proc

import (
	"errors"
	"fmt"
	"math"
	"os"

	"golang.org/x/sys/unix"
)

// FileLimit returns this process's current limit on file descriptors.
func FileLimit() int {
	var r unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &r); err != nil {
		return math.MaxInt32
	}
	return int(min(r.Cur, math.MaxInt32))
}

// OpenFiles returns the number of file descriptors that a process has open, and their limit. It also
// works for the calling process when that has no descriptor left.
func OpenFiles(pid int) (used, limit int, err error) {
	r, err := fileLimitOf(pid)
	if err != nil {
		return 0, 0, fmt.Errorf("read the limit on open files: %w", err)
	}
	limit = int(min(r.Cur, math.MaxInt32))
	path := fmt.Sprintf("/proc/%d/fd", pid)
	if st, err := os.Stat(path); err == nil && st.Size() > 0 { // Linux 6.2 and later
		return int(st.Size()), limit, nil
	}
	dir, err := os.Open(path)
	if errors.Is(err, unix.EMFILE) && pid == os.Getpid() {
		return limit, limit, nil
	}
	if err != nil {
		return 0, 0, fmt.Errorf("count open files: %w", err)
	}
	defer dir.Close() //nolint:errcheck // only read
	names, err := dir.Readdirnames(0)
	if err != nil {
		return 0, 0, fmt.Errorf("count open files: %w", err)
	}
	return len(names), limit, nil
}

package proc

import (
	"errors"
	"os"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// Usage is the resource usage of this process and one other process together.
type Usage struct {
	Busy     time.Duration // CPU time
	Resident int64         // bytes of memory
	// Read and Written are the bytes of storage I/O. They are valid only if HasIO is set, which
	// requires a kernel with I/O accounting.
	Read, Written uint64
	HasIO         bool
}

// blockSize is the unit of the I/O counters of getrusage(2).
const blockSize = 512

// UsageWith returns the usage of this process and the given one. It does not access any disk.
func UsageWith(pid int) (Usage, error) {
	// Use getrusage for this process's I/O. The counters in /proc/self/io are unsuitable, because
	// the kernel adds all I/O of a child process to them when that child exits.
	var self unix.Rusage
	selfErr := unix.Getrusage(unix.RUSAGE_SELF, &self)
	own, ownErr := StatOf(os.Getpid())
	other, err := StatOf(pid)
	if err := errors.Join(selfErr, ownErr, err); err != nil {
		return Usage{}, err
	}
	io, ioErr := readIO(procfs.NewProc(pid))
	return Usage{
		Busy: own.Busy + other.Busy, Resident: own.Resident + other.Resident,
		Read: io.ReadBytes + uint64(self.Inblock)*blockSize, Written: io.WriteBytes + uint64(self.Oublock)*blockSize, HasIO: ioErr == nil,
	}, nil
}

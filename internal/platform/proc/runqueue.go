//go:build linux

package proc

import (
	"bytes"
	"os"
	"strconv"
	"sync"
	"syscall"
	"time"
	"unsafe"
)

// runQueueMaxAge is how long Saturated caches its result.
const runQueueMaxAge = 200 * time.Microsecond

// machine returns an open descriptor for /proc/loadavg and the number of online CPUs. The count
// ignores the process's CPU affinity, because the kernel reports runnable threads only for the
// whole machine.
var machine = sync.OnceValues(func() (loadavg, cpus int) {
	stat, _ := os.ReadFile("/proc/stat")
	loadavg, err := syscall.Open("/proc/loadavg", syscall.O_RDONLY|syscall.O_CLOEXEC, 0)
	if err != nil {
		return -1, 0
	}
	return loadavg, bytes.Count(stat, []byte("\ncpu")) // counts the per-CPU lines; the first line, which is the total, has no preceding newline
})

// runQueues caches the latest result of Saturated, and the time at which it was computed.
var runQueues struct {
	sync.Mutex
	long bool
	read time.Time
}

// Saturated reports whether threads are waiting for a CPU: the machine has more than two runnable
// threads per CPU at this moment. It reports false if that is not known.
func Saturated() bool {
	q := &runQueues
	q.Lock()
	defer q.Unlock()
	if now := time.Now(); now.Sub(q.read) >= runQueueMaxAge {
		var text [128]byte
		loadavg, cpus := machine()
		// The read never blocks, so it bypasses Go's scheduler; see package socket.
		n, _, errno := syscall.RawSyscall6(syscall.SYS_PREAD64, uintptr(loadavg), uintptr(unsafe.Pointer(&text[0])), uintptr(len(text)), 0, 0, 0)
		q.long, q.read = errno == 0 && cpus > 0 && runnable(text[:n]) > 2*cpus, now
	}
	return q.long
}

// runnable returns the number of runnable threads in the text of /proc/loadavg, which is the number
// before the slash. It returns 0 for any other text.
func runnable(loadavg []byte) int {
	head, _, _ := bytes.Cut(loadavg, []byte("/"))
	n, _ := strconv.Atoi(string(head[bytes.LastIndexByte(head, ' ')+1:]))
	return n
}

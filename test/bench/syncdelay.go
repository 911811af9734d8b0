package main

import (
	"errors"
	"fmt"
	"runtime"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// notification and response mirror the kernel's struct seccomp_notif and struct seccomp_notif_resp.
type notification struct {
	id uint64
	_  [72]byte
}

type response struct {
	id    uint64
	_     int64
	_     int32
	flags uint32
}

// delaySyncs delays every later fsync and fdatasync of this process and its descendants, to
// simulate a disk without a write cache. Concurrent syncs are delayed in parallel, not one after
// another. It needs root and Linux 5.19.
func delaySyncs(delay time.Duration) error {
	const (
		load        = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS
		jumpIfEqual = unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K
		ret         = unix.BPF_RET | unix.BPF_K
	)
	filter := []unix.SockFilter{
		{Code: load}, // the number of the system call
		{Code: jumpIfEqual, K: unix.SYS_FSYNC, Jt: 1},
		{Code: jumpIfEqual, K: unix.SYS_FDATASYNC, Jf: 1},
		{Code: ret, K: unix.SECCOMP_RET_USER_NOTIF},
		{Code: ret, K: unix.SECCOMP_RET_ALLOW},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	const flags = unix.SECCOMP_FILTER_FLAG_NEW_LISTENER | unix.SECCOMP_FILTER_FLAG_TSYNC | unix.SECCOMP_FILTER_FLAG_TSYNC_ESRCH |
		unix.SECCOMP_FILTER_FLAG_SPEC_ALLOW | unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV
	listener, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return fmt.Errorf("delay syncs: install a seccomp filter: %w (this needs root and Linux 5.19)", errno)
	}
	type held struct {
		id  uint64
		due time.Time
	}
	queue := make(chan held, 1<<12)
	go func() {
		for {
			var n notification
			if _, _, errno := unix.Syscall(unix.SYS_IOCTL, listener, unix.SECCOMP_IOCTL_NOTIF_RECV, uintptr(unsafe.Pointer(&n))); errno == 0 {
				queue <- held{n.id, time.Now().Add(delay)}
			}
		}
	}()
	go func() {
		runtime.LockOSThread()
		_ = unix.Prctl(unix.PR_SET_TIMERSLACK, 1, 0, 0, 0)
		for h := range queue {
			sleepUntil(h.due)
			r := response{id: h.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
			// Ignore the error. The ioctl fails if the process that called fsync has died.
			_, _, _ = unix.Syscall(unix.SYS_IOCTL, listener, unix.SECCOMP_IOCTL_NOTIF_SEND, uintptr(unsafe.Pointer(&r)))
		}
	}()
	return nil
}

// sleepUntil sleeps until the given time. It is more precise than Go's timers, which can be a
// millisecond late.
func sleepUntil(due time.Time) {
	for left := time.Until(due); left > 0; left = time.Until(due) {
		if err := unix.Nanosleep(new(unix.NsecToTimespec(int64(left))), nil); !errors.Is(err, unix.EINTR) {
			return
		}
	}
}

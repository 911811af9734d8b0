//go:build linux

package proc

import (
	"errors"
	"fmt"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// capabilities holds the capability sets of a thread, in the layout of capget(2).
type capabilities [2]unix.CapUserData

// granted lists the ambient capabilities with which this program was started. A service manager
// such as systemd uses ambient capabilities to give privileges to a service that does not run as
// root.
var granted = ambientCapabilities()

func ambientCapabilities() (list []uintptr) {
	for c := range uintptr(64) {
		set, err := unix.PrctlRetInt(unix.PR_CAP_AMBIENT, unix.PR_CAP_AMBIENT_IS_SET, c, 0, 0)
		if err != nil {
			break // the kernel has no further capabilities
		}
		if set == 1 {
			list = append(list, c)
		}
	}
	return list
}

// WithholdCapabilities keeps child processes from inheriting this process's ambient capabilities.
// The process itself keeps them, even when it replaces itself with Exec.
//
// A program that was built with cgo cannot change all of its threads. In such a program,
// WithholdCapabilities changes only the calling thread, and returns an error.
func WithholdCapabilities() error {
	if len(ambientCapabilities()) == 0 {
		return nil
	}
	header, sets, err := currentCapabilities()
	if err != nil {
		return err
	}
	sets[0].Inheritable, sets[1].Inheritable = 0, 0 // this also clears the ambient set
	if _, _, errno := syscall.AllThreadsSyscall(unix.SYS_CAPSET, uintptr(unsafe.Pointer(header)), uintptr(unsafe.Pointer(sets)), 0); errno != 0 {
		return fmt.Errorf("set capabilities of all threads: %w", errors.Join(errno, unix.Capset(header, &sets[0])))
	}
	return nil
}

// restoreCapabilities undoes WithholdCapabilities for the calling thread.
func restoreCapabilities() error {
	if len(granted) == 0 {
		return nil
	}
	header, sets, err := currentCapabilities()
	for _, c := range granted {
		bit := uint32(1) << (c % 32)
		if set := &sets[c/32]; err == nil && set.Permitted&bit != 0 { // the process may have lost the capability by changing its user
			set.Inheritable |= bit
			err = errors.Join(unix.Capset(header, &sets[0]), unix.Prctl(unix.PR_CAP_AMBIENT, unix.PR_CAP_AMBIENT_RAISE, c, 0, 0))
		}
	}
	if err != nil {
		return fmt.Errorf("restore capabilities: %w", err)
	}
	return nil
}

func currentCapabilities() (*unix.CapUserHeader, *capabilities, error) {
	header, sets := &unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, new(capabilities)
	if err := unix.Capget(header, &sets[0]); err != nil {
		return header, sets, fmt.Errorf("read capabilities: %w", err)
	}
	return header, sets, nil
}

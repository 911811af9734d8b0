//go:build !linux

package proc

import (
	"errors"
	"syscall"

	"golang.org/x/sys/unix"
)

// Nodes run only on Linux. These declarations let the operator's commands build for other systems.

func allowedCPUs() int { return cpus }

func fileLimitOf(int) (unix.Rlimit, error) { return unix.Rlimit{}, errors.ErrUnsupported }

// ClockUnsynchronized reports false, because the state is not known.
func ClockUnsynchronized() bool { return false }

// Saturated reports false, because the load is not known.
func Saturated() bool { return false }

// Exec replaces this process.
func Exec(program string, args, env []string) error { return syscall.Exec(program, args, env) }

// WithholdCapabilities does nothing, because the system has no capabilities.
func WithholdCapabilities() error { return nil }

// ResetTimerSlack does nothing, because the system has no timer slack.
func ResetTimerSlack() {}

// UseBatchPolicy is not supported.
func UseBatchPolicy(int) (restore func() error, err error) { return nil, errors.ErrUnsupported }

func machine() (loadavg, online int) { return -1, cpus }

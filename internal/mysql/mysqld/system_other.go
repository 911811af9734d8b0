//go:build !linux

package mysqld

import (
	"errors"
	"syscall"
)

// Nodes run only on Linux. These declarations let the operator's commands build for other systems.

var reliableSyncfs map[int64]bool

func childAttributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

func openProcess(int) (pidfd int, err error) { return 0, errors.ErrUnsupported }

func killProcess(int) error { return errors.ErrUnsupported }

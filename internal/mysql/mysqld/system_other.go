//go:build !linux

package mysqld

import "syscall"

// Nodes run only on Linux. These declarations let the operator's commands build for other systems.

var reliableSyncfs map[int64]bool

func childAttributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

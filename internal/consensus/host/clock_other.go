//go:build !linux

package host

import (
	"errors"

	"github.com/phxsql/phxsql/paxos"
)

// Nodes run only on Linux. These declarations let the operator's commands build for other systems.

// Boottime is not supported.
func Boottime() paxos.Time { panic(errors.ErrUnsupported) }

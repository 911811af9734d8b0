//go:build !linux

package listener

import "errors"

// Nodes run only on Linux. These declarations let the operator's commands build for other systems.

func (*member) set(Mode) error { return errors.ErrUnsupported }

func (*member) hasQueue() bool { return false }

//go:build !linux

package proxy

import (
	"errors"
	"net"
)

// Nodes run only on Linux. These declarations let the operator's commands build for other systems.

func unread(net.Conn) bool { panic(errors.ErrUnsupported) }

func hungUp(net.Conn) bool { panic(errors.ErrUnsupported) }

func isDistant(net.Conn) bool { panic(errors.ErrUnsupported) }

func cork(net.Conn) { panic(errors.ErrUnsupported) }

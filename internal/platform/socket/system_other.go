//go:build !linux

package socket

import (
	"errors"
	"os"
	"syscall"
)

// Only Linux has event loops. Elsewhere openEpoll fails, so no connection is ever watched.

type epollEvent struct {
	Events uint32
	Fd     int32
}

const (
	readableEvent = 1 << iota
	writableEvent
	readEvents
	hangupEvents
)

func openEpoll() (int, *os.File, syscall.RawConn, error) { return 0, nil, nil, errors.ErrUnsupported }

func pollEvents(int, []epollEvent) int { return 0 }

func (*loop) add(*Watched) error { return errors.ErrUnsupported }

func (*Watched) unregister() {}

func (*Watched) moveTo(*loop) bool { return false }

func (*Watched) setEvents(uint32) {}

// DeferAck has no effect, which DefersAck detects.
func DeferAck(_, _ string, _ syscall.RawConn) error { return nil }

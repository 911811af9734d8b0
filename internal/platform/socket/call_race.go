//go:build race

package socket

import "syscall"

// The race detector treats socket I/O as synchronization only if both ends use the regular calls of
// the same package. Package net uses package syscall.

func read(fd uintptr, b []byte) (int, error) { return syscall.Read(int(fd), b) }

func write(fd uintptr, b []byte) (int, error) { return syscall.Write(int(fd), b) }

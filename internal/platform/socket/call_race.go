//go:build race

package socket

import "syscall"

// Builds with the race detector use the regular calls of package syscall, as package net does. The
// detector treats socket I/O as synchronization only if both ends use the same package's calls.

func read(fd uintptr, b []byte) (int, error) { return syscall.Read(int(fd), b) }

func write(fd uintptr, b []byte) (int, error) { return syscall.Write(int(fd), b) }

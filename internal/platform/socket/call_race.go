//go:build race

package socket

import "syscall"

// Builds with the race detector use the regular calls of package syscall, as package net does. The
// detector must know that a socket write happens before the matching read. It recognizes this order
// only if the write and the read use the calls of the same package.

func read(fd uintptr, b []byte) (int, error) { return syscall.Read(int(fd), b) }

func write(fd uintptr, b []byte) (int, error) { return syscall.Write(int(fd), b) }

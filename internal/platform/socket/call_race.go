//go:build race || !linux

package socket

import "syscall"

// Builds with the race detector do their socket I/O through the regular functions of package
// syscall, as package net does. To avoid false reports, the detector must know that a socket write
// happens before the matching read. Package syscall tells it so, but only if both the write and the
// read go through that package. Systems other than Linux have no stable raw system calls.

func read(fd uintptr, b []byte) (int, error) { return syscall.Read(int(fd), b) }

func write(fd uintptr, b []byte) (int, error) { return syscall.Write(int(fd), b) }

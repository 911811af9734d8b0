//go:build race

package socket

import "syscall"

// The race detector takes what goes through a socket for a synchronisation only if both ends use
// the ordinary calls of the same package, and package net uses this one.

func read(fd uintptr, b []byte) (int, error) { return syscall.Read(int(fd), b) }

func write(fd uintptr, b []byte) (int, error) { return syscall.Write(int(fd), b) }

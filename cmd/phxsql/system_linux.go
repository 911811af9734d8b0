package main

import "golang.org/x/sys/unix"

// The requests of ioctl(2) for a terminal's attributes.
const (
	getTerminal = unix.TCGETS
	setTerminal = unix.TCSETS
)

package proc

import "runtime"

// ReserveStack grows the stack of a new goroutine to 8 KiB in one step, while there are few frames to copy.
//
//go:noinline
func ReserveStack() {
	var frame [6 << 10]byte
	runtime.KeepAlive(&frame)
}

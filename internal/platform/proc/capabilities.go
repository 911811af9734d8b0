package proc

import "golang.org/x/sys/unix"

// WithholdCapabilities keeps the processes that the calling thread starts from inheriting its
// ambient capabilities, which a service manager grants to an unprivileged user. The caller must
// have locked the OS thread, and must not unlock it.
func WithholdCapabilities() {
	_ = unix.Prctl(unix.PR_CAP_AMBIENT, unix.PR_CAP_AMBIENT_CLEAR_ALL, 0, 0, 0) // fails only on a kernel without ambient capabilities
}

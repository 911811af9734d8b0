package proc

import "golang.org/x/sys/unix"

// allowedCPUs returns the number of CPUs in this process's affinity mask.
func allowedCPUs() int {
	var affinity unix.CPUSet
	if unix.SchedGetaffinity(0, &affinity) != nil {
		return cpus
	}
	return affinity.Count()
}

func fileLimitOf(pid int) (limit unix.Rlimit, err error) {
	err = unix.Prlimit(pid, unix.RLIMIT_NOFILE, nil, &limit)
	return limit, err
}

// ClockUnsynchronized reports whether the kernel regards the machine's clock as not synchronized.
func ClockUnsynchronized() bool {
	state, err := unix.Adjtimex(&unix.Timex{})
	return err == nil && state == unix.TIME_ERROR
}

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/lab/drill"
)

// memoryOptions returns the mysqld options that determine how a server caches data. With the
// -memory flag, it sets innodb_flush_method=fsync, so that every system uses the page cache, as
// PhxSQL does. With O_DIRECT, a server would cache data only in its buffer pool, and the rest of
// its memory limit would be wasted.
func (e *environment) memoryOptions() string {
	options := fmt.Sprintf("innodb_buffer_pool_size=%d\n", int64(e.bufferPool))
	if e.memory > 0 {
		options += "innodb_flush_method=fsync\n"
	}
	return options
}

// cgroups lists the directories of the control groups (cgroup v1) that limit one system. They are
// nested in this process's own control groups, so this process's limits apply as well.
type cgroups []string

// limit creates the control groups for a system with the given number of database servers.
func (e *environment) limit(name string, servers int) (cgroups, error) {
	add := func(controller, file, value string) error { return e.addCgroup(name, controller, file, value) }
	if e.memory > 0 {
		if err := add("memory", "memory.limit_in_bytes", strconv.FormatInt(int64(e.memory)*int64(servers), 10)); err != nil {
			return nil, err
		}
	}
	if e.readIOPS > 0 {
		var st unix.Stat_t
		if err := unix.Stat(e.dir, &st); err != nil {
			return nil, err
		}
		if err := add("blkio", "blkio.throttle.read_iops_device",
			fmt.Sprintf("%d:%d %d", unix.Major(st.Dev), unix.Minor(st.Dev), e.readIOPS*servers)); err != nil {
			return nil, fmt.Errorf("limit disk reads: %w (TMPDIR must be on a whole block device, not a partition)", err)
		}
	}
	return e.limits[name], nil
}

// limitCPU moves each node of a running system into its own cgroup with a CPU quota.
func (e *environment) limitCPU(sys system) error {
	if e.cores == 0 {
		return nil
	}
	nodes, err := sys.pids()
	const period = 10_000 // CPU quota period in microseconds; the default period would stall a node for tens of milliseconds
	for _, pids := range nodes {
		writes := []string{"cpu.cfs_period_us", strconv.Itoa(period), "cpu.cfs_quota_us", strconv.Itoa(int(e.cores * period))}
		for _, pid := range pids {
			writes = append(writes, "cgroup.procs", strconv.Itoa(pid))
		}
		err = errors.Join(err, e.addCgroup(sys.name(), "cpu", writes...))
	}
	return err
}

// addCgroup creates a cgroup for a system and writes values to its control files. The variadic
// arguments are pairs of a file name and a value.
func (e *environment) addCgroup(name, controller string, writes ...string) error {
	parent, err := ownCgroup(controller)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp(parent, "phxbench")
	if err != nil {
		return fmt.Errorf("create control group: %w", err)
	}
	e.limits[name] = append(e.limits[name], dir)
	for pair := range slices.Chunk(writes, 2) {
		if err := os.WriteFile(filepath.Join(dir, pair[0]), []byte(pair[1]), 0o644); err != nil {
			return err
		}
	}
	return nil
}

func ownCgroup(controller string) (string, error) {
	text, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", err
	}
	for line := range strings.Lines(string(text)) {
		if _, path, ok := strings.Cut(line, ":"+controller+":"); ok {
			return filepath.Join("/sys/fs/cgroup", controller, strings.TrimSpace(path)), nil
		}
	}
	return "", fmt.Errorf("find the %s controller: it is not mounted as cgroup v1", controller)
}

// within calls f in an operating system thread that belongs to the cgroups. A process that f starts
// inherits these cgroups, so the limits apply from its first memory allocation.
func (groups cgroups) within(f func() error) (err error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	enter := func(dir string) error {
		return os.WriteFile(filepath.Join(dir, "tasks"), []byte(strconv.Itoa(unix.Gettid())), 0o644)
	}
	for _, dir := range groups {
		if err := enter(dir); err != nil {
			return fmt.Errorf("enter control group: %w", err)
		}
		defer func() { err = errors.Join(err, enter(filepath.Dir(dir))) }()
	}
	return f()
}

// remove deletes the cgroups. Their processes must already have been killed.
func (groups cgroups) remove() {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	for _, dir := range groups {
		if err := drill.Eventually(ctx, func() error { return os.Remove(dir) }); err != nil {
			fmt.Fprintln(os.Stderr, "warning:", err)
		}
	}
}

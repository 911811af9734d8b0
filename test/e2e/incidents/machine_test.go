package incidents

import (
	"database/sql"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/platform/datadir"
)

// volumeSize is the size of a volume between faults.
const volumeSize = 2 << 30

// machine is the volume and the memory of one server. The volume is a tmpfs, which fills faster than a disk.
type machine struct {
	volume  string
	scarce  string // the volume that faults shrink
	cgroup  string // empty if the memory cannot be limited
	pidFile string
	admin   *sql.DB // bypasses the proxy

	logBefore int64 // logSize at the last call of leaveSpace
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newMachine mounts a volume. After a failure, it keeps the given error log beside the volume.
func newMachine(t *testing.T, volume, errorLog string, limitsMemory bool) *machine {
	must(t, os.Mkdir(volume, 0o700))
	if err := unix.Mount("volume", volume, "tmpfs", 0, fmt.Sprint("mode=700,size=", volumeSize)); err != nil {
		t.Skip("small volumes need root: ", err)
	}
	t.Cleanup(func() {
		if text, err := os.ReadFile(filepath.Join(volume, errorLog)); err == nil {
			os.WriteFile(volume+".mysqld.log", text, 0o600)
		}
		must(t, unix.Unmount(volume, unix.MNT_DETACH))
	})
	m := &machine{volume: volume, scarce: volume}
	if limitsMemory {
		m.cgroup = newCgroup(t)
	}
	return m
}

// newCgroup creates a memory cgroup below that of the test.
func newCgroup(t *testing.T) string {
	membership, err := os.ReadFile("/proc/self/cgroup")
	must(t, err)
	own := regexp.MustCompile(`:memory:(.*)`).FindSubmatch(membership)
	if own == nil {
		t.Skip("memory faults need cgroup v1")
	}
	dir, err := os.MkdirTemp(filepath.Join("/sys/fs/cgroup/memory", string(own[1])), "phxsql-drill-")
	must(t, err)
	t.Cleanup(func() { testenv.EventuallyNil(t, "an empty cgroup", func() error { return os.Remove(dir) }) })
	return dir
}

func (m *machine) free() int64 { return datadir.FreeSpace(m.scarce) }

// logSize returns the size of the replicated log, which grows by whole segments.
func (m *machine) logSize() (size int64) {
	entries, _ := os.ReadDir(datadir.LogDir(m.volume))
	for _, e := range entries {
		if info, err := e.Info(); err == nil {
			size += info.Size()
		}
	}
	return size
}

func (m *machine) resize(size int64) error {
	return unix.Mount("", m.scarce, "", unix.MS_REMOUNT, fmt.Sprint("size=", size))
}

// leaveSpace shrinks the volume until the given number of bytes is free.
func (m *machine) leaveSpace(bytes int64) error {
	m.logBefore = m.logSize()
	size, free := datadir.Volume(m.scarce)
	return m.resize(size - free + bytes)
}

// leaveMemory limits the memory to the given number of bytes more than is in use.
func (m *machine) leaveMemory(bytes int64) error {
	used, err := readNumber(filepath.Join(m.cgroup, "memory.usage_in_bytes"))
	if err != nil {
		return err
	}
	return m.control("memory.limit_in_bytes", used+bytes)
}

func (m *machine) control(file string, value int64) error {
	if m.cgroup == "" {
		return nil
	}
	return os.WriteFile(filepath.Join(m.cgroup, file), fmt.Append(nil, value), 0o600)
}

// signal sends a signal to a thread of the server, or to its main thread if thread is 0.
func (m *machine) signal(thread int, s unix.Signal) error {
	pid, err := readNumber(m.pidFile)
	if err != nil {
		return err
	}
	// The file outlives a crash, and another process can have the ID by now.
	if args, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)); !strings.Contains(string(args), m.volume) {
		return os.ErrProcessDone
	}
	if thread == 0 {
		thread = int(pid)
	}
	return unix.Tgkill(int(pid), thread, s)
}

func readNumber(file string) (int64, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
}

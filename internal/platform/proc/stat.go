package proc

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strconv"
	"syscall"
	"time"
)

// Stat holds selected fields of /proc/PID/stat.
type Stat struct {
	Parent   int
	Busy     time.Duration // CPU time used, with a resolution of 10 ms
	Resident int64         // bytes of memory
	Faults   int64         // minor page faults
	Stopped  bool          // by a signal
	exiting  bool
}

// StatOf reads the state of a process.
func StatOf(pid int) (Stat, error) { return readStat(fmt.Sprintf("/proc/%d/stat", pid)) }

// ThreadStat is like StatOf, for one thread of a process.
func ThreadStat(pid, thread int) (Stat, error) {
	return readStat(fmt.Sprintf("/proc/%d/task/%d/stat", pid, thread))
}

func readStat(file string) (Stat, error) {
	b, err := os.ReadFile(file)
	if err != nil {
		return Stat{}, fmt.Errorf("read state of process: %w", err)
	}
	return parseStat(b)
}

// tick is the unit of CPU time in /proc. Linux uses hundredths of a second, regardless of its timer
// frequency.
const tick = 10 * time.Millisecond

// parseStat reads the parent PID, the user and system times, the resident pages, the minor faults and the flags, which are
// fields 4, 14, 15, 24, 10 and 9. It counts the fields from the last closing parenthesis, because field 2
// is a name in parentheses that can contain any character.
func parseStat(b []byte) (Stat, error) {
	f := bytes.Fields(b[bytes.LastIndexByte(b, ')')+1:])
	if len(f) < 22 {
		return Stat{}, fmt.Errorf("read state of process: unknown format: %q", b)
	}
	var n [6]int
	for i, at := range []int{1, 11, 12, 21, 7, 6} {
		var err error
		if n[i], err = strconv.Atoi(string(f[at])); err != nil {
			return Stat{}, fmt.Errorf("read state of process: %w", err)
		}
	}
	const flagExiting = 0x4 // PF_EXITING
	return Stat{
		Parent: n[0], Busy: time.Duration(n[1]+n[2]) * tick, Resident: int64(n[3]) * int64(os.Getpagesize()),
		Faults: int64(n[4]), Stopped: string(f[0]) == "T", exiting: n[5]&flagExiting != 0,
	}, nil
}

// Exiting reports whether a process has begun to exit, or is gone.
func Exiting(pid int) bool {
	stat, err := StatOf(pid)
	if err != nil {
		return errors.Is(syscall.Kill(pid, 0), syscall.ESRCH)
	}
	return stat.exiting
}

// IO returns the bytes that a process has read and written on any kind of file, or zeros if it has
// exited.
func IO(pid int) (read, written uint64) { return readIO(fmt.Sprintf("/proc/%d/io", pid)) }

// ThreadIO is like IO, for one thread of a process.
func ThreadIO(pid, thread int) (read, written uint64) {
	return readIO(fmt.Sprintf("/proc/%d/task/%d/io", pid, thread))
}

func readIO(file string) (read, written uint64) {
	b, err := os.ReadFile(file)
	if err != nil {
		return 0, 0
	}
	for line := range bytes.Lines(b) {
		name, value, _ := bytes.Cut(line, []byte(": "))
		n, _ := strconv.ParseUint(string(bytes.TrimSpace(value)), 10, 64)
		switch string(name) {
		case "rchar":
			read = n
		case "wchar":
			written = n
		}
	}
	return read, written
}

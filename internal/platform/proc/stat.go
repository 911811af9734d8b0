package proc

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
	"time"
)

// Stat are the parts of /proc/PID/stat that are used here.
type Stat struct {
	Parent int
	Busy   time.Duration // on processors so far, in steps of 10 ms
}

// StatOf reads the state of a process.
func StatOf(pid int) (Stat, error) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return Stat{}, fmt.Errorf("read state of process: %w", err)
	}
	return parseStat(b)
}

// Linux counts in hundredths of a second, whatever its clock does.
const tick = 10 * time.Millisecond

// parseStat reads the parent, and the times in user and in system mode: the 4th, 14th and 15th field. The
// 2nd is a name in parentheses that may hold anything.
func parseStat(b []byte) (Stat, error) {
	f := bytes.Fields(b[bytes.LastIndexByte(b, ')')+1:])
	if len(f) < 13 {
		return Stat{}, fmt.Errorf("read state of process: unknown form: %q", b)
	}
	var n [3]int
	for i, at := range []int{1, 11, 12} {
		var err error
		if n[i], err = strconv.Atoi(string(f[at])); err != nil {
			return Stat{}, fmt.Errorf("read state of process: %w", err)
		}
	}
	return Stat{Parent: n[0], Busy: time.Duration(n[1]+n[2]) * tick}, nil
}

// IO is how many bytes a process has read and written so far, from and to whatever; zero when it is gone.
func IO(pid int) (read, written uint64) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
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

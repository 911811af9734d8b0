package proc

import (
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Saturation detects whether all CPUs available to this process are busy. The zero value is ready
// to use.
type Saturation struct {
	idle time.Duration
	at   time.Time
}

// Sample reports whether the CPUs were idle for at most a tenth of the time since the previous call, which
// should be at least 100 ms ago. It reports false if that is not known.
func (s *Saturation) Sample() bool {
	var allowed unix.CPUSet
	text, err := os.ReadFile("/proc/stat")
	if err != nil || unix.SchedGetaffinity(0, &allowed) != nil {
		return false
	}
	previous := *s
	idle, cpus := idleTime(string(text), allowed.IsSet)
	s.idle, s.at = idle, time.Now()
	return cpus > 0 && !previous.at.IsZero() && (idle-previous.idle)*10 <= s.at.Sub(previous.at)*time.Duration(cpus)
}

// idleTime sums the idle and I/O wait times of some CPUs in the text of /proc/stat.
func idleTime(text string, counts func(cpu int) bool) (idle time.Duration, cpus int) {
	const tick = 10 * time.Millisecond
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(line, "cpu") {
			break
		}
		fields := strings.Fields(line)
		if cpu, err := strconv.Atoi(fields[0][len("cpu"):]); err != nil || !counts(cpu) || len(fields) < 6 {
			continue
		}
		for _, field := range fields[4:6] {
			n, _ := strconv.ParseInt(field, 10, 64)
			idle += time.Duration(n) * tick
		}
		cpus++
	}
	return idle, cpus
}

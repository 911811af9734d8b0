package mysqld

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Crash describes one unexpected exit of the server.
type Crash struct {
	At time.Time
	// Signal has ended the server. It is 0 if the server has exited by itself.
	Signal      syscall.Signal
	OutOfMemory bool // the kernel has killed the server for lack of memory
	// Connection and Query belong to the thread that has crashed, according to the server's report. They are not
	// set if the report points to the disk or the data instead. Query has values, and is empty if it may be incomplete.
	Connection uint32
	Query      string
	// Damage is set if the report shows a defect that only other data can remove.
	Damage bool
}

// SignalName returns a text such as "signal 11 (SIGSEGV)", or "" if there was no signal.
func (c Crash) SignalName() string {
	if c.Signal == 0 {
		return ""
	}
	return fmt.Sprintf("signal %d (%s)", c.Signal, unix.SignalName(c.Signal))
}

// maxReportedQuery is the length at which mysqld truncates the statement in its report.
const maxReportedQuery = 1024

// These patterns match parts of what mysqld writes to its error log when it gets a fatal signal.
var (
	signalLine = regexp.MustCompile(`(?m)^\S+ UTC - mysqld got signal (\d+) `)
	// The statement can contain anything, so it extends to the last line that has a connection ID.
	sessionLines = regexp.MustCompile(`(?s)\nQuery \(\w+\): (.*)Connection ID \(thread ID\): (\d+)\n`)
	assertion    = regexp.MustCompile(`\[InnoDB\] Assertion failure: `)
	corruption   = regexp.MustCompile(`(?i)\[ERROR\] \[MY-\d+\] \[InnoDB\] .*\b(corrupt(ed|ion)?|checksum mismatch)\b`)
	applierFrame = regexp.MustCompile(`handle_(slave|replica)_(sql|worker)|slave_worker_exec_job`)
	// With these errors, the thread that crashes is merely the first one to notice a fault of the machine.
	machineFault = regexp.MustCompile(`(?i)\[ERROR\].*(ABORT_SERVER|no space left|operating system error|returned OS error|` +
		`semaphore wait|cannot allocate|out of memory)`)
)

// parseCrash reads the end of a crashed server's error log. It also returns the likely cause as a text.
func parseCrash(log string) (c Crash, cause string) {
	at := signalLine.FindStringSubmatchIndex(log)
	if at == nil {
		return Crash{Damage: corruption.MatchString(log)}, pickErrors(log)
	}
	number, _ := strconv.Atoi(log[at[2]:at[3]])
	c.Signal = syscall.Signal(number)
	before := log[:at[0]]
	stack := log[at[0]:]
	if session := sessionLines.FindStringSubmatchIndex(stack); session != nil {
		id, _ := strconv.ParseUint(stack[session[4]:session[5]], 10, 32)
		c.Connection = uint32(id)
		query := stack[session[2]:session[3]]
		// The report has spaces in place of line breaks, so the end of a comment is lost.
		if len(query) < maxReportedQuery && !strings.Contains(query, "#") && !strings.Contains(query, "-- ") {
			c.Query = strings.TrimSpace(query)
		}
		stack = stack[:session[0]]
	}
	cause = "mysqld got " + c.SignalName()
	if c.Signal == syscall.SIGABRT && strings.Contains(before, "[ERROR]") {
		cause += ": " + pickErrors(before)
	} else { // the server has logged no cause, so earlier lines are unrelated
		before = ""
	}
	switch {
	case corruption.MatchString(before):
		return Crash{Signal: c.Signal, Damage: true}, cause
	case machineFault.MatchString(cause):
		return Crash{Signal: c.Signal}, cause
	case applierFrame.MatchString(stack), c.Connection == 0 && assertion.MatchString(before):
		return Crash{Signal: c.Signal, Damage: true}, cause
	}
	return c, cause
}

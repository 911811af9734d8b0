package mysqld

import (
	"fmt"
	"time"
)

const (
	// healthyRun is how long a server must run for the crash count to be reset.
	healthyRun = time.Minute
	// firstPause is the restart delay after the second consecutive crash. The delay doubles with
	// each further crash. There is no delay after the first crash, or if the server had started successfully.
	firstPause = 500 * time.Millisecond
	// maxPause is the longest restart delay. It bounds how long the server stays down after the
	// cause of its crashes has been fixed.
	maxPause = 30 * time.Second
	// recordTimeout limits how long LastExit and other callers wait for a crash to be recorded.
	// Recording a crash reads the error log, which can block if the disk hangs. After the timeout,
	// the result of Crashes may not include the crash yet.
	recordTimeout = 2 * time.Second
)

// Crashes describes a series of unexpected server exits. The count restarts once a server has run
// for at least healthyRun.
type Crashes struct {
	Count  int
	Retry  time.Time // Start is rejected before this time
	Reason string    // cause of the last crash
	Last   Crash
}

// Wait returns the remaining restart delay.
func (c Crashes) Wait(now time.Time) time.Duration { return max(0, c.Retry.Sub(now)) }

// add records a crash at the given time, after a run of the given length.
func (c Crashes) add(now time.Time, ran time.Duration, reason string) Crashes {
	if ran >= healthyRun {
		c.Count = 0
	}
	c.Count++
	pause := time.Duration(0)
	if c.Count > 1 {
		pause = min(firstPause<<min(c.Count-2, 16), maxPause)
	}
	c.Retry, c.Reason = now.Add(pause), reason
	return c
}

// CrashLoopError is returned by Start during the restart delay after repeated crashes.
type CrashLoopError struct{ Crashes }

func (e *CrashLoopError) Error() string {
	return fmt.Sprintf("start mysqld: it exited unexpectedly %d times, next start at %s: %s (hint: see its error log)",
		e.Count, e.Retry.Format(time.RFC3339), e.Reason)
}

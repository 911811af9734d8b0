package drill

import (
	"bufio"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/platform/panics"
)

// alarms are the log messages with which an agent reports a violated guarantee. The drill searches
// the agents' log files for these messages. Comparing the nodes' data at the end is not enough,
// because an agent may have repaired the damage by then.
var alarms = []string{
	"rolled back transactions that may have been acknowledged",
	"the server holds transactions that the log does not",
	"this node's rows differ",
	"rows copied from the master", // a consistency check repaired rows; this is an alarm because the rows should never have differed
	"new data refused",
	alarmStopped,
	"histories conflict",
	alarmRestored,
	alarmLostState,
	panics.Message,
}

// These log messages normally indicate a violated guarantee, but are expected after certain faults;
// see run.explained.
const (
	alarmRestored  = "node is restored" // the node's data was replaced with a copy from another node
	alarmLostState = "this node has lost state and does not vote"
	alarmStopped   = "replication has stopped"
)

// noSpace matches the errors with which a full disk stops replication: ER_DISK_FULL,
// ER_RECORD_FILE_FULL, ER_DISK_FULL_NOWAIT, and any error that quotes ENOSPC.
var noSpace = regexp.MustCompile(`([Ee]rror |errno=)(1021|1114|3675)\b|No space left on device`)

// explained reports whether the faults that this drill has injected account for an alarm, that is,
// a log message that normally indicates a violated guarantee. The argument line is the complete
// line from the node's log.
func (r *run) explained(n *Node, alarm, line string) bool {
	if alarm == alarmStopped {
		return n.dataWasFull && noSpace.MatchString(line)
	}
	return slices.ContainsFunc(r.verdict.Faults, func(b FaultRecord) bool {
		switch b.Family {
		case familyData, familyDisk:
			return alarm == alarmRestored
		case familySnapshot:
			return alarm == alarmRestored || alarm == alarmLostState
		}
		return false
	})
}

// crashPrefixes start the output of a Go process that has crashed.
var crashPrefixes = []string{"panic: ", "fatal error: "}

// maxAlarmLine is the maximum length of a log line in bytes.
const maxAlarmLine = 1 << 20

// findAlarms scans an agent's log file for Go crashes and for messages that indicate a violated
// guarantee (see alarms). It skips the messages for which explained returns true. For each message
// and each kind of crash, it returns only the first matching line.
func findAlarms(path string, explained func(alarm, line string) bool) ([]string, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("search for alarms: %w", err)
	}
	defer f.Close()
	var found []string
	seen := map[string]bool{}
	note := func(what, line string) {
		if !seen[what] {
			seen[what] = true
			found = append(found, line)
		}
	}
	lines := bufio.NewScanner(f)
	lines.Buffer(nil, maxAlarmLine)
	for lines.Scan() {
		for _, a := range alarms {
			if strings.Contains(lines.Text(), a) && !explained(a, lines.Text()) {
				note(a, lines.Text())
			}
		}
		for _, c := range crashPrefixes {
			if strings.HasPrefix(lines.Text(), c) {
				note(c, lines.Text())
			}
		}
	}
	if err := lines.Err(); err != nil {
		return nil, fmt.Errorf("search for alarms in %s: %w", path, err)
	}
	return found, nil
}

// RecoveredPanics returns the first line about a recovered panic from each node's log that has one.
func (c *Cluster) RecoveredPanics() (lines []string) {
	for _, n := range c.Nodes {
		found, _ := findAlarms(n.LogFile, func(string, string) bool { return false }) // a node that has never started has no log
		lines = append(lines, slices.DeleteFunc(found, func(line string) bool { return !strings.Contains(line, panics.Message) })...)
	}
	return lines
}

// checkAlarms records the violations that the agents have logged.
func (r *run) checkAlarms() error {
	for _, n := range r.c.Nodes {
		found, err := findAlarms(n.LogFile, func(alarm, line string) bool { return r.explained(n, alarm, line) })
		if err != nil {
			return err
		}
		for _, line := range found {
			r.violation("node %d logged: %s", n.ID, line)
		}
	}
	return nil
}

package drill

import (
	"bufio"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
)

// formerAlarms lists the log messages with which earlier releases reported a violated guarantee. A
// drill can run those releases too.
var formerAlarms = []string{"transactions taken back that may have been acknowledged", "rows taken from the master"}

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
}

// Alarms that are expected after certain faults.
const (
	alarmRestored  = "node is restored" // the node's data was replaced with a copy from another node
	alarmLostState = "this node has lost state and does not vote"
	alarmStopped   = "replication has stopped"
)

// noSpace matches the errors with which a full disk stops replication: ER_DISK_FULL,
// ER_RECORD_FILE_FULL, ER_DISK_FULL_NOWAIT, and any error that quotes ENOSPC.
var noSpace = regexp.MustCompile(`(error |errno=)(1021|1114|3675)\b|No space left on device`)

// explained reports whether a node's log line with an alarm is an expected result of the faults that
// this drill has injected.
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

// findAlarms scans an agent's log file for Go crashes, and for alarm messages that the injected
// faults do not explain. It returns only the first line for each kind of crash and each message.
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
	all := slices.Concat(alarms, formerAlarms)
	lines := bufio.NewScanner(f)
	lines.Buffer(nil, maxAlarmLine)
	for lines.Scan() {
		for _, a := range all {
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

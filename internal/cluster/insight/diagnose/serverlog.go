package diagnose

import (
	"regexp"
	"strings"
)

var (
	// serverRecord matches the first line of a record in mysqld's error log. The code in its header
	// identifies the message, even if most of its text is withheld.
	serverRecord = regexp.MustCompile(`^(\d{4}-[\d-]{5}T[\d:.]+(?:Z|[+-][\d:]{5}) \d+ \[\w+\] \[MY-\d{6}\] \[\w+\]) (.*)`)
	// unquotedData matches the words after which mysqld prints a statement or a row without quotation marks.
	unquotedData = regexp.MustCompile(`(?i)\b(query|hex|asc|tuple|record)\b`)
	// crashHeader matches the lines that begin a crash report.
	crashHeader = regexp.MustCompile(`^[\dTZ:.+-]+ UTC - mysqld got signal \d+|^Signal SIG[A-Z]+ |^BuildID\[sha1\]=[0-9a-f]+$`)
	// stackFrame matches a line of a stack trace, in either of mysqld's formats.
	stackFrame = regexp.MustCompile(`^ *#\d+ 0x[0-9a-f]+ |^ +at \S+:\d+$|^/.*\[0x[0-9a-f]+\]$`)
)

// filterServerLog reduces mysqld's error log to the headers of its records, their filtered messages and
// the stack traces of crashes. All other lines are withheld: they continue a statement or a row.
func filterServerLog(log string) string {
	var out strings.Builder
	inStack, previous := false, ""
	for line := range strings.Lines(log) {
		line = strings.TrimRight(line, "\r\n")
		kept := withheld
		inStack = inStack && stackFrame.MatchString(line)
		if record := serverRecord.FindStringSubmatch(line); record != nil {
			kept = record[1] + " " + filterServerMessage(record[2])
		} else if header := crashHeader.FindString(line); header != "" {
			kept = header
		} else if inStack {
			kept = line
		}
		inStack = inStack || strings.HasPrefix(line, "stack_bottom = ")
		if kept != withheld || previous != withheld {
			out.WriteString(kept + "\n")
		}
		previous = kept
	}
	return out.String()
}

func filterServerMessage(message string) string {
	if at := unquotedData.FindStringIndex(message); at != nil {
		message = message[:at[1]] + " " + withheld
	}
	return filterText(message)
}

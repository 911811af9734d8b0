package mysqld

import (
	"io"
	"os"
	"regexp"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
)

const (
	// maxErrorLog is the size above which a start moves the error log aside.
	maxErrorLog = 16 << 20
	// errorLogWindow is how much of the log's end is searched for a reason.
	errorLogWindow = 64 << 10
	// errorLogLines is how many lines a reason has at most.
	errorLogLines = 3
)

// abortNotice matches the errors that follow any failed start, and would displace its cause.
var abortNotice = regexp.MustCompile(`\[MY-(010020|010119|010334)\]|Plugin initialization aborted with error Generic error`)

// lastErrors returns the likely cause of an exit from the error log after offset: the last [ERROR]
// lines, or the last lines if there are none.
func lastErrors(path string, offset int64) string {
	f, err := os.Open(path)
	if err != nil {
		return "its error log cannot be read: " + err.Error()
	}
	defer f.Close() //nolint:errcheck // opened for reading
	st, err := f.Stat()
	if err != nil {
		return "its error log cannot be read: " + err.Error()
	}
	if offset > st.Size() { // the log was rotated
		offset = 0
	}
	offset = max(offset, st.Size()-errorLogWindow)
	b, err := io.ReadAll(io.NewSectionReader(f, offset, errorLogWindow))
	if err != nil {
		return "its error log cannot be read: " + err.Error()
	}
	return pickErrors(string(b))
}

func pickErrors(text string) string {
	var all, marked []string
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if line == "" || strings.Contains(line, "'"+sqladmin.AlterChannel+"'") { // rolling back a HeldAlter logs errors
			continue
		}
		all = append(all, line)
		if strings.Contains(line, "[ERROR]") && !abortNotice.MatchString(line) || strings.Contains(line, "mysqld: ") && !strings.Contains(line, "[System]") {
			marked = append(marked, line)
		}
	}
	if len(marked) == 0 {
		marked = all
	}
	if len(marked) == 0 {
		return "its error log is empty"
	}
	return strings.Join(marked[max(0, len(marked)-errorLogLines):], " | ")
}

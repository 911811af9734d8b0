package mysqld

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/applier"
	"github.com/phxsql/phxsql/internal/platform/display"
)

const (
	// maxErrorLog is the size in bytes above which the error log is rotated when the server starts.
	maxErrorLog = 16 << 20
	// errorLogWindow is the number of bytes at the end of the error log that are searched for the
	// cause of an exit. InnoDB's dump of a damaged page can follow the cause.
	errorLogWindow = 256 << 10
	// errorLogLines is the maximum number of log lines that are reported as the cause of an exit.
	errorLogLines = 3
)

// abortNotice matches the generic errors that mysqld logs after any failed start. The search for
// the cause of an exit skips these errors, because they would hide the real cause.
var abortNotice = regexp.MustCompile(`\[MY-(010020|010119|010168|010334)\]|Plugin initialization aborted with error Generic error|` +
	`Plugin 'InnoDB' (init function returned error|registration as a STORAGE ENGINE failed)`)

// lastErrors returns the likely cause of a failed start, from the part of the error log after the given
// offset. It takes the last [ERROR] lines as the cause. If no error was logged, it takes the last
// lines of any kind.
func lastErrors(path string, offset int64) string {
	log := readErrorLog(path, offset)
	crash, cause := parseCrash(log)
	// Unlike the earlier errors of a server that has been running, those of a start explain any crash.
	if at := signalLine.FindStringIndex(log); at != nil && strings.Contains(log[:at[0]], "[ERROR]") {
		return "mysqld got " + crash.SignalName() + ": " + pickErrors(log[:at[0]])
	}
	return cause
}

// readErrorLog returns the end of the error log after the given offset, or why it cannot be read.
func readErrorLog(path string, offset int64) string {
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
	return display.WithoutHashes(string(b))
}

func pickErrors(text string) string {
	var all, marked []string
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		// Skip the errors of applier.AlterChannel. A follower uses this replication channel to run
		// an ALTER TABLE before the master has committed it, so errors are expected whenever the
		// master rolls the ALTER back.
		if line == "" || strings.Contains(line, "'"+applier.AlterChannel+"'") {
			continue
		}
		all = append(all, line)
		if (strings.Contains(line, "[ERROR]") && !abortNotice.MatchString(line)) ||
			(strings.Contains(line, "mysqld: ") && !strings.Contains(line, "[System]")) {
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

// ErrorLog returns the path of the error log of the server whose Config.Dir is dir.
func ErrorLog(dir string) string { return filepath.Join(dir, errorLogName) }

// MaskErrorLog overwrites the password hashes that the server has quoted in its error log after the given offset, and
// returns the offset for the next call. The server only appends, so it may be running. Pipes and devices are left alone.
func MaskErrorLog(path string, offset int64) (next int64, err error) {
	const overlap = 512 // the previous call may have seen a part of a line
	if st, err := os.Stat(path); err == nil && st.Mode().IsRegular() {
		next = st.Size()
	}
	if next == 0 || next == offset {
		return next, nil
	}
	if next < offset { // the log was rotated
		offset = 0
	}
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return offset, err
	}
	from := max(0, offset-overlap, next-maxErrorLog)
	text, err := io.ReadAll(io.NewSectionReader(f, from, next-from))
	for _, at := range display.HashPositions(text) {
		_, failed := f.WriteAt(bytes.Repeat([]byte("#"), at[1]-at[0]), from+int64(at[0]))
		err = errors.Join(err, failed)
	}
	return next, errors.Join(err, f.Close())
}

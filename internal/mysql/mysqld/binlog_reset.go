package mysqld

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
)

// resetBinlog replaces all binary logs in the data directory of a stopped server with one empty
// file, which gets a new, higher file number. Crash recovery then finds no commits in the binary
// log, and rolls back every unacknowledged transaction.
//
// The steps are ordered so that resetBinlog can safely be repeated after a crash at any point. No
// fsync is needed: mysqld reads the files through the same page cache, and after a power failure
// the next start calls resetBinlog again.
func resetBinlog(data, serverVersion string, serverID uint32, now time.Time) error {
	return replaceBinlog(data, binlog.RestartFile(serverVersion, serverID, now))
}

// replaceBinlog is like resetBinlog, but writes the given content to the new file.
func replaceBinlog(data string, content []byte) error {
	entries, err := os.ReadDir(data)
	if err != nil {
		return fmt.Errorf("reset binary log: %w", err)
	}
	var last uint64
	var old []string
	for _, e := range entries {
		ext, ok := strings.CutPrefix(e.Name(), binlogName+".")
		if !ok || !e.Type().IsRegular() {
			continue
		}
		old = append(old, e.Name())
		if n, err := strconv.ParseUint(ext, 10, 31); err == nil {
			last = max(last, n)
		}
	}
	name := fmt.Sprintf("%s.%06d", binlogName, last+1)
	if err := os.WriteFile(filepath.Join(data, name), content, 0o640); err != nil {
		return fmt.Errorf("reset binary log: %w", err)
	}
	for _, o := range old {
		if err := os.Remove(filepath.Join(data, o)); err != nil {
			return fmt.Errorf("reset binary log: %w", err)
		}
	}
	if err := os.WriteFile(filepath.Join(data, binlogName+".index"), []byte("./"+name+"\n"), 0o640); err != nil {
		return fmt.Errorf("reset binary log: %w", err)
	}
	return nil
}

// emptyDir deletes and recreates a directory. It is used for replica_load_tmpdir, which the server
// checks by creating a test file. If the server is killed during that check, the leftover file
// makes the check fail at every later start.
func emptyDir(path string) error {
	if err := os.RemoveAll(path); err != nil {
		return fmt.Errorf("empty the replication directory: %w", err)
	}
	if err := os.Mkdir(path, 0o750); err != nil {
		return fmt.Errorf("empty the replication directory: %w", err)
	}
	return nil
}

package mysqld

import (
	"cmp"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/keyring"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// These constants limit the number and the size of the files that readBinlogs reads. A follower's
// binary log files are far below the size limit, because they hold no replicated transactions.
const (
	maxReadBinlogs    = 16
	maxReadBinlogSize = 1 << 20
)

// binlogs returns the paths of the binary log files, newest first. It ignores errors, because
// resetBinlog reports them.
func (s *Server) binlogs() []string {
	data := s.cfg.path(dataName)
	entries, _ := os.ReadDir(data)
	var paths []string
	for _, e := range entries {
		ext, ok := strings.CutPrefix(e.Name(), binlogName+".")
		if _, err := strconv.ParseUint(ext, 10, 31); ok && err == nil {
			paths = append(paths, filepath.Join(data, e.Name()))
		}
	}
	slices.SortFunc(paths, func(a, b string) int { return cmp.Or(len(b)-len(a), strings.Compare(b, a)) })
	return paths
}

// keepBinlog passes the path of the newest binary log file to the callback Config.KeepBinlog,
// before the binary log is reset for the next server start. All transactions without a semi-sync
// acknowledgement are in that file, because the server rotates its binary log only when no commit
// is waiting.
func (s *Server) keepBinlog() {
	if paths := s.binlogs(); s.cfg.KeepBinlog != nil && len(paths) > 0 {
		if err := s.cfg.KeepBinlog(paths[0]); err != nil {
			s.cfg.Logger.Warn("binary log not kept", telemetry.KeyError, err)
		}
	}
}

// readBinlogs passes the content of the newest binary log files to the callback Config.ReadBinlog.
func (s *Server) readBinlogs() {
	paths := s.binlogs()
	for _, path := range paths[:min(len(paths), maxReadBinlogs)] {
		if info, err := os.Stat(path); s.cfg.ReadBinlog == nil || (err == nil && info.Size() > maxReadBinlogSize) {
			return
		}
		content, err := s.readBinlog(path)
		if err != nil {
			s.cfg.Logger.Warn("binary log not read", telemetry.KeyError, err)
			return
		}
		s.cfg.ReadBinlog(content)
	}
}

func (s *Server) readBinlog(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // only read
	plain, err := keyring.Binlog(f, s.Encryption.Keys())
	if err != nil {
		return nil, err
	}
	return io.ReadAll(plain)
}

package mysqld

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// keepBinlog passes the path of the newest binary log file to the callback Config.KeepBinlog,
// before the server's start removes the file. All transactions without a semi-sync acknowledgement
// are in that file, because the server rotates its binary log only when no commit is waiting.
func (s *Server) keepBinlog(data string) {
	if s.cfg.KeepBinlog == nil {
		return
	}
	entries, err := os.ReadDir(data)
	if err != nil {
		return // ignore the error here, because resetBinlog reports it
	}
	var newest string
	var last uint64
	for _, e := range entries {
		ext, ok := strings.CutPrefix(e.Name(), binlogName+".")
		if n, err := strconv.ParseUint(ext, 10, 31); ok && err == nil && n >= last {
			last, newest = n, e.Name()
		}
	}
	if newest == "" {
		return
	}
	if err := s.cfg.KeepBinlog(filepath.Join(data, newest)); err != nil {
		s.cfg.Logger.Warn("binary log not kept", telemetry.KeyError, err)
	}
}

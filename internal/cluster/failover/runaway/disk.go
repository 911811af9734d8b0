package runaway

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/binary"
	"fmt"
	"os"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/datadir"
)

// ForDisk returns a Guard that keeps reserve bytes free on the volume of dir. A reserve of 0 disables it.
func ForDisk(o Options, dir string, reserve int64) *Guard {
	return &Guard{o: o, resource: disk{o.Server, dir}, limits: limits{reserve: reserve, least: 4 << 20}, name: "disk space", code: wire.CodeTableFull}
}

// disk is the space on the data volume.
type disk struct {
	server *sqladmin.Sessions
	dir    string
}

func (d disk) free() (int64, bool) {
	size, free := datadir.Volume(d.dir)
	return free, size > 0
}

func (d disk) measure(ctx context.Context, before, now *sample) error {
	if len(now.sessions) == 0 {
		return nil
	}
	estimateFiles(before, now)
	measureCaches(now)
	now.tablespaces = map[uint32]int64{}
	const query = "SELECT id, size FROM information_schema.innodb_session_temp_tablespaces WHERE state = 'ACTIVE'"
	return d.server.QueryRows(ctx, "list temporary tablespaces", query, nil, func(row *sql.Rows) error {
		var id uint32
		var size int64
		err := row.Scan(&id, &size)
		now.tablespaces[id] += size
		if s := now.sessions[id]; s != nil {
			s.tablespaces += size
		}
		return err
	})
}

// estimateFiles attributes the loss of free space to the statements whose threads have written meanwhile.
// MySQL does not tell who owns the files of sorts, joins and DDL. InnoDB builds indexes in threads of its own, so
// the server's remaining writes are attributed to the statements that do that.
func estimateFiles(before, now *sample) {
	now.counter = bytesWritten(fmt.Sprintf("/proc/%d/io", now.pid))
	lost := max(0, before.free-now.free)
	remaining := min(lost, now.counter-before.counter)
	var builders []*session
	for id, s := range now.sessions {
		if s.running {
			s.counter = bytesWritten(fmt.Sprintf("/proc/%d/task/%d/io", now.pid, s.thread))
		}
		if old := before.sessions[id]; s.continues(old) {
			taken := max(0, min(lost, s.counter-old.counter))
			s.estimate = old.estimate + taken
			remaining -= taken
			if s.state == "altering table" {
				builders = append(builders, s)
			}
		}
	}
	for _, s := range builders {
		s.estimate += max(0, remaining) / int64(len(builders))
	}
}

// bytesWritten returns the counter wchar of a process or thread, or 0 if that has exited. It does not include
// what mysqld sends to sockets.
func bytesWritten(file string) (n int64) {
	text, _ := os.ReadFile(file)
	_, _ = fmt.Sscanf(string(text), "rchar: %d\nwchar: %d", new(int64), &n)
	return n
}

// measureCaches finds the sessions' binary log caches among the server's open files without a name. Files
// that are closed meanwhile are skipped.
func measureCaches(now *sample) {
	dir := fmt.Sprintf("/proc/%d/fd/", now.pid)
	entries, _ := os.ReadDir(dir)
	head := make([]byte, 2048)
	for _, e := range entries {
		path := dir + e.Name()
		if target, _ := os.Readlink(path); !strings.HasSuffix(target, " (deleted)") {
			continue
		}
		info, err := os.Stat(path)
		if err != nil || !info.Mode().IsRegular() || info.Size() < 1<<20 {
			continue
		}
		f, err := os.Open(path)
		if err != nil {
			continue
		}
		n, _ := f.Read(head)
		f.Close()
		if s := now.sessions[cacheOwner(head[:n])]; s != nil {
			s.cache = info.Size()
		}
	}
}

// cacheOwner returns the connection ID in the Query event that begins a binary log cache, or 0 for another file.
//
//	| time: 4 | type: 1 | server: 4 | length: 4 | position: 4 | flags: 2 | connection: 4 | ... | 0 | statement |
func cacheOwner(head []byte) uint32 {
	const (
		queryEvent   = 2
		typeAt       = 4
		lengthAt     = 9
		connectionAt = 19
	)
	if len(head) < connectionAt+4 || head[typeAt] != queryEvent {
		return 0
	}
	length := binary.LittleEndian.Uint32(head[lengthAt:])
	if length > uint32(len(head)) || (!bytes.HasSuffix(head[:length], []byte("\x00BEGIN")) && !bytes.Contains(head[:length], []byte("\x00XA START "))) {
		return 0
	}
	return binary.LittleEndian.Uint32(head[connectionAt:])
}

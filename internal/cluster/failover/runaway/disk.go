package runaway

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/binary"
	"fmt"
	"maps"
	"os"
	"strings"
	"sync/atomic"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/proc"
)

// disk is the space on the volume of one content.
type disk struct {
	server          *sqladmin.Sessions
	content         content
	dataDir, logDir string
	layout          atomic.Pointer[layout]
}

func (d *disk) free(ctx context.Context, pid int) (free, level int64, known bool) {
	if !d.locate(ctx, pid) {
		return 0, 0, false
	}
	l := d.layout.Load()
	size, free := datadir.Volume(l.dirs[d.content])
	_, forCaches := datadir.Volume(l.dirs[tempFiles])
	return free, free + l.copies()*forCaches, size > 0
}

func (d *disk) measure(ctx context.Context, before, now *sample) error {
	l := d.layout.Load()
	if err := d.measureCaches(ctx, l, now); err != nil || len(now.sessions) == 0 {
		return err
	}
	if l.has[dataFiles] || l.has[tempFiles] {
		estimateFiles(before, now)
	}
	if !l.has[dataFiles] {
		return nil
	}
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
	_, written := proc.IO(now.pid) // without what mysqld sends to sockets
	now.counter = int64(written)
	lost := max(0, before.free-now.free)
	remaining := min(lost, now.counter-before.counter)
	var builders []*session
	for id, s := range now.sessions {
		if s.running {
			_, written = proc.ThreadIO(now.pid, s.thread)
			s.counter = int64(written)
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

// measureCaches accounts for all binary log caches. It adds their idle owners to the sample, because those can
// commit at any time.
func (d *disk) measureCaches(ctx context.Context, l *layout, now *sample) error {
	for _, c := range openCaches(now.pid) {
		local := c.server == l.serverID // a replicated transaction has the connection ID of its origin
		if local && now.sessions[c.connection] == nil {
			idle, err := listSessions(ctx, d.server, fmt.Sprint("id = ", c.connection))
			if err != nil {
				return err
			}
			maps.Copy(now.sessions, idle)
		}
		s := now.sessions[c.connection]
		if !local || s == nil {
			if l.has[dataFiles] {
				now.applying += c.size
			}
			continue
		}
		if l.has[tempFiles] {
			s.cache = c.size
		}
		s.commit = l.copies() * c.size
		if s.committing() { // the free space already reflects a part of the copies
			s.commit = min(s.commit, c.size)
		}
	}
	return nil
}

// cache is the file of a binary log cache.
type cache struct {
	server, connection uint32
	size               int64
}

// openCaches finds the large binary log caches among the server's open files without a name. Files
// that are closed meanwhile are skipped.
func openCaches(pid int) (caches []cache) {
	dir := fmt.Sprintf("/proc/%d/fd/", pid)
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
		if c, ok := parseCache(head[:n]); ok {
			c.size = info.Size()
			caches = append(caches, c)
		}
	}
	return caches
}

// parseCache reads the Query event that begins a binary log cache. It returns false for another file.
//
//	| time: 4 | type: 1 | server: 4 | length: 4 | position: 4 | flags: 2 | connection: 4 | ... | 0 | statement |
func parseCache(head []byte) (cache, bool) {
	const (
		queryEvent   = 2
		typeAt       = 4
		serverAt     = 5
		lengthAt     = 9
		connectionAt = 19
	)
	if len(head) < connectionAt+4 || head[typeAt] != queryEvent {
		return cache{}, false
	}
	length := binary.LittleEndian.Uint32(head[lengthAt:])
	if length > uint32(len(head)) || (!bytes.HasSuffix(head[:length], []byte("\x00BEGIN")) && !bytes.Contains(head[:length], []byte("\x00XA START "))) {
		return cache{}, false
	}
	return cache{server: binary.LittleEndian.Uint32(head[serverAt:]), connection: binary.LittleEndian.Uint32(head[connectionAt:])}, true
}

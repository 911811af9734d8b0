package runaway

import (
	"context"
	"database/sql"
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

// diskUsage is the part of a session that only a disk has. Its amounts are in bytes.
type diskUsage struct {
	written     int64 // since the previous sample; an upper bound for a new statement
	tablespaces int64 // the session temporary tablespaces, which shrink only when the connection ends
	binlog      int64 // the size of the transaction in the binary log
	cache       int64 // the file of the binary log cache, if it is on this volume
	copied      int64 // what the running commit has written
	commit      int64 // what the commit still needs at its peak
	netGrowth   int64 // of all tables and logs, since their smallest size during the running statement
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
	caches, files := unnamedFiles(now.pid, device(l.dirs[d.content]))
	now.files = files
	countWrites(before, now) // at once, so that the writes match the sizes
	if err := d.measureCaches(ctx, l, caches, now); err != nil {
		return err
	}
	if l.has[dataFiles] {
		if err := d.measureTablespaces(ctx, now); err != nil {
			return err
		}
	}
	now.attributeDisk(before, l)
	return nil
}

func (d *disk) measureTablespaces(ctx context.Context, now *sample) error {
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

// countWrites sets session.written. InnoDB builds indexes in threads of its own, so the server's remaining writes
// are attributed to the statements that do that.
func countWrites(before, now *sample) {
	_, written := proc.IO(now.pid) // without what mysqld sends to sockets
	now.counter = int64(written)
	remaining := now.counter - before.counter
	var builders []*session
	for id, s := range now.sessions {
		if !s.running {
			continue
		}
		_, written = proc.ThreadIO(now.pid, s.thread)
		s.counter = int64(written)
		s.written = s.counter
		if old := before.sessions[id]; old != nil && old.running {
			s.written = max(0, s.counter-old.counter)
			remaining -= s.written
		}
		if s.state == stateAltering {
			builders = append(builders, s)
		}
	}
	for _, s := range builders {
		s.written += max(0, remaining) / int64(len(builders))
	}
}

// attributeDisk derives the usage of the sessions from the measurements.
func (now *sample) attributeDisk(before *sample, l *layout) {
	now.matchFiles(before)
	now.chargeFiles(before)
	change := before.free + before.temporary() - now.free - now.temporary()
	growth := now.chargeCommits(before, l, max(0, change))
	if l.has[dataFiles] {
		now.chargeTables(before, growth, change)
	}
}

// temporary returns the size of all temporary files, binary log caches and temporary tablespaces.
func (now *sample) temporary() (size int64) {
	for _, f := range now.files {
		size += f.size
	}
	for _, s := range now.sessions {
		size += s.cache
	}
	for _, tablespace := range now.tablespaces {
		size += tablespace
	}
	return size
}

// chargeTables attributes the growth of tables and logs to the statements that have written meanwhile. Only DDL
// gives that space back when it is ended.
//
// A temporary file that changes during a measurement appears as growth in one sample, and as a negative change in
// another. The sum of the changes therefore bounds the charge.
func (now *sample) chargeTables(before *sample, growth, change int64) {
	for id, s := range now.sessions {
		old := before.sessions[id]
		if !s.continues(old) {
			continue
		}
		s.netGrowth = max(0, old.netGrowth+change)
		s.stored = min(old.stored+min(growth, s.written), s.netGrowth)
		if s.state == stateAltering || s.state == stateCopying {
			s.estimate += s.stored
		}
	}
}

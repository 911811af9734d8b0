package runaway

import (
	"context"
	"database/sql"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// maxTempReserve bounds the reserve of a volume that has only temporary files, and may be small.
const maxTempReserve = 16 << 20

// content is a kind of files that can have a volume of its own.
type content int

const (
	dataFiles content = iota // tables, temporary tablespaces, binary logs and relay logs
	logFiles                 // the replicated log
	tempFiles                // tmpdir: sorts and binary log caches
	contents
)

// Disks has a Guard for each content. Of those that share a volume, only the first is active.
type Disks [contents]*Guard

// ForDisks keeps reserve bytes free on the volumes of the data and the log, and some space on that of the
// server's tmpdir. A reserve of 0 disables it.
func ForDisks(o Options, dataDir, logDir string, reserve int64) *Disks {
	var all Disks
	l := limits{reserve: reserve, least: 4 << 20, lastResort: reserve, samples: 4}
	for c := range contents {
		d := &disk{server: o.Server, content: c, dataDir: dataDir, logDir: logDir}
		all[c] = &Guard{o: o, resource: d, limits: l, name: "disk space", code: wire.CodeTableFull}
	}
	all[logFiles].name += " for the log"
	all[tempFiles].name += " in tmpdir"
	all[tempFiles].limits.reserve = min(reserve, maxTempReserve)
	return &all
}

// Run guards the volumes until ctx is canceled.
func (d *Disks) Run(ctx context.Context) {
	var wg sync.WaitGroup
	for _, g := range d {
		wg.Go(func() { g.Run(ctx) })
	}
	wg.Wait()
}

// Relieving is like Guard.Relieving, for the volumes that affect the node's health.
func (d *Disks) Relieving() bool { return d[dataFiles].Relieving() || d[logFiles].Relieving() }

// layout says what one server process keeps on a volume.
type layout struct {
	pid      int
	serverID uint32
	dirs     [contents]string
	has      [contents]bool
}

// copies returns how often a committed transaction is stored on the volume. A follower needs as much as the
// master, with its relay log in place of the binary log.
func (l *layout) copies() (n int64) {
	if l.has[dataFiles] {
		n++
	}
	if l.has[logFiles] {
		n++
	}
	return n
}

// locate updates the layout for a new server process. It reports whether this guard is responsible for the volume.
func (d *disk) locate(ctx context.Context, pid int) bool {
	l := d.layout.Load()
	if l == nil || l.pid != pid {
		l = &layout{pid: pid}
		var list string
		scan := func(row *sql.Rows) error { return row.Scan(&list, &l.serverID) }
		if d.server.QueryRows(ctx, "read tmpdir", "SELECT @@tmpdir, @@server_id", nil, scan) != nil {
			return false // the server is still starting
		}
		tempDir, _, _ := strings.Cut(list, ":")
		l.dirs = [contents]string{d.dataDir, d.logDir, tempDir}
		for c, dir := range l.dirs {
			l.has[c] = device(dir) == device(l.dirs[d.content])
		}
		d.layout.Store(l)
	}
	return !slices.Contains(l.has[:d.content], true)
}

// device identifies the volume of a directory. It returns 0 if that is unknown.
func device(dir string) uint64 {
	info, err := os.Stat(dir)
	if err != nil {
		return 0
	}
	return info.Sys().(*syscall.Stat_t).Dev
}

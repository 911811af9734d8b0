package runaway

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"os"
)

// minCache is the size from which a binary log cache is recognized.
const minCache = 1 << 20

// measureCaches accounts for all binary log caches. It adds their idle owners to the sample, because those can
// commit at any time.
func (d *disk) measureCaches(ctx context.Context, l *layout, caches []cache, now *sample) error {
	for _, c := range caches {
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
		s.binlog = c.size
	}
	return nil
}

// chargeCommits sets session.commit. A commit copies the cache to the binary log, frees the cache, and only then
// reaches the replicated log. The running commits have caused some of the given growth of tables and logs, and
// the rest is returned.
func (now *sample) chargeCommits(before *sample, l *layout, growth int64) int64 {
	for id, s := range now.sessions {
		if old := before.sessions[id]; old != nil && s.committing() && (s.continues(old) || !old.committing()) {
			s.binlog = max(s.binlog, old.binlog)
			s.copied = min(old.copied+growth, l.copies()*s.binlog)
			growth -= s.copied - old.copied
		}
		peak := l.copies()*s.binlog - s.cache
		if l.has[dataFiles] {
			peak = max(peak, s.binlog)
		}
		s.commit = max(0, peak-s.copied)
	}
	return growth
}

// cache is the file of a binary log cache.
type cache struct {
	server, connection uint32
	size               int64
}

// readCache returns false unless a file of the given size is a large binary log cache.
func readCache(path string, size int64) (cache, bool) {
	if size < minCache {
		return cache{}, false
	}
	f, err := os.Open(path)
	if err != nil {
		return cache{}, false
	}
	defer f.Close()
	head := make([]byte, 2048)
	n, _ := f.Read(head) // a short head is no cache
	c, ok := parseCache(head[:n])
	c.size = size
	return c, ok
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

package runaway

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"
)

// tempFile is a file without a name, which mysqld uses for a sort, a join or an index build. MySQL does not tell
// who owns it, so it is charged to the statement whose writes have best matched its growth.
type tempFile struct {
	size    int64
	growth  int64     // since the previous sample
	seen    time.Time // the first sample that had the file
	writers map[uint32]writer
}

// writer is the evidence that a connection's current statement owns a file.
type writer struct {
	written int64   // to any file, during the life of this one
	match   float64 // the file's growth, weighted by its similarity to those writes
}

// unnamedFiles returns a server's large binary log caches, and its other open files without a name on one volume,
// by inode. Files that are closed meanwhile are skipped.
func unnamedFiles(pid int, volume uint64) (caches []cache, files map[uint64]*tempFile) {
	files = map[uint64]*tempFile{}
	dir := fmt.Sprintf("/proc/%d/fd/", pid)
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		path := dir + e.Name()
		if target, _ := os.Readlink(path); !strings.HasSuffix(target, " (deleted)") {
			continue
		}
		info, err := os.Stat(path)
		if err != nil || !info.Mode().IsRegular() || info.Size() == 0 {
			continue
		}
		if c, ok := readCache(path, info.Size()); ok {
			caches = append(caches, c)
		} else if stat := info.Sys().(*syscall.Stat_t); stat.Dev == volume {
			files[stat.Ino] = &tempFile{size: info.Size()}
		}
	}
	return caches, files
}

// matchFiles updates the evidence about the owners of the files.
func (now *sample) matchFiles(before *sample) {
	together := map[time.Time]int64{} // a hash join creates many files at once, and spreads its writes over them
	for inode, f := range now.files {
		f.seen, f.growth = now.at, f.size
		if old := before.files[inode]; old != nil && old.size <= f.size {
			f.seen, f.growth = old.seen, f.size-old.size
			f.writers = old.writers
		}
		together[f.seen] += f.growth
	}
	for _, f := range now.files {
		weight := float64(f.growth)
		if f.seen.Equal(now.at) { // the writes of a new statement are inexact, so this only breaks a tie
			weight = 1
		}
		writers := map[uint32]writer{}
		for id, s := range now.sessions {
			var w writer
			if s.continues(before.sessions[id]) {
				w = f.writers[id]
			}
			w.written += s.written
			w.match += weight * max(similarity(s.written, f.growth), similarity(s.written, together[f.seen]))
			if w.written > 0 {
				writers[id] = w
			}
		}
		f.writers = writers
	}
}

// similarity returns 1 for equal amounts, and approaches 0 as they differ.
func similarity(a, b int64) float64 { return float64(min(a, b)) / float64(max(a, b, 1)) }

// chargeFiles adds each file to the estimate of its likeliest owner, but never more than that has written. The
// file and the statement must have been in the previous sample too.
func (now *sample) chargeFiles(before *sample) {
	newestFirst := func(a, b *tempFile) int { return cmp.Or(b.seen.Compare(a.seen), cmp.Compare(b.size, a.size)) }
	for _, f := range slices.SortedFunc(maps.Values(now.files), newestFirst) {
		if f.seen.Equal(now.at) {
			continue
		}
		var owner *session
		var charge int64
		var best float64
		for id, w := range f.writers {
			s := now.sessions[id]
			covered := min(f.size, w.written-s.estimate)
			if score := w.match * float64(covered); score > best && s.continues(before.sessions[id]) {
				owner, charge = s, covered
				best = score
			}
		}
		if owner != nil {
			owner.estimate += charge
		}
	}
}

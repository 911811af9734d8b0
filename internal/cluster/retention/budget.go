package retention

import (
	"github.com/phxsql/phxsql/internal/admin/config"
)

// Sizes in bytes.
const (
	// maxAutoLimit caps the automatic size limit of the log, which is otherwise a quarter of the
	// volume; see usage.autoCap for large data.
	maxAutoLimit = 32 << 30
	// unknownLimit is the size limit of the log if the size of the volume is unknown.
	unknownLimit = 8 << 30
	// The log leaves a tenth of the volume free, but at least minReserve and at most maxReserve.
	// The free space absorbs the writes between two purges.
	minReserve, maxReserve = 256 << 20, 2 << 30
	// segment is the size of one log segment. The log frees space only in whole segments.
	segment = 64 << 20
)

// usage describes the space on the volume that holds the log. All sizes are in bytes.
type usage struct {
	size, free int64 // total and free space of the volume; 0 if unknown
	data       int64 // size of mysqld's data, if it is on this volume
	clone      int64 // size of mysqld's data on any volume
	log        int64 // size of the log on disk
	values     int64 // total size of the values in the log, without record overhead
}

// budget is how much space the log may use, given the configuration and the volume.
type budget struct {
	limit int64 // size on disk above which entries are purged even if lagging members or readers need them
	// The field keep is the minimum amount of log to retain. The field history is the maximum
	// amount to retain because of the time-based setting log.keep_for. Both are in bytes of entry
	// payload, without record overhead.
	keep, history int64
	// urgent means that the log must be purged as often as possible.
	urgent bool
}

func budgetFor(c config.Log, u usage) budget {
	b := budget{limit: configuredLimit(c, u)}
	history := b.limit / 2
	if u.size > 0 {
		reserve := reserveOf(u.size)
		available := u.log + u.free - reserve
		b.limit = min(b.limit, max(available, 2*segment))
		// Limit what log.keep_for retains, so that a second copy of the data still fits on the
		// volume. A rebuild, a full backup and a test restore each need that space.
		history = min(b.limit/2, available-reserve, u.size-2*u.data-u.data/10-reserve)
		b.urgent = u.log > b.limit/4*3 && u.free < 4*reserve
	}
	b.keep = min(int64(c.Keep), u.inValues(b.limit/2))
	b.history = max(b.keep, u.inValues(history))
	return b
}

func reserveOf(volume int64) int64 { return min(max(volume/10, minReserve), maxReserve) }

// autoCap returns the highest automatic limit. A member that has missed more must be cloned, so large data
// justifies a log of its own size. That log takes at most half of the space that a second copy of the data leaves.
func (u usage) autoCap() int64 {
	return max(maxAutoLimit, min(u.clone, (u.size-2*u.data-u.data/10)/2))
}

func configuredLimit(c config.Log, u usage) int64 {
	if c.Limit != 0 {
		return int64(c.Limit)
	}
	limit := int64(unknownLimit)
	if u.size > 0 {
		limit = min(max(u.size/4, 2*segment), u.autoCap())
	}
	if c.Keep > config.DefaultLogKeep {
		limit = max(limit, 2*int64(c.Keep))
	}
	return limit
}

// inValues converts an amount of disk space to the number of payload bytes of log entries that fit
// in it. It uses the log's current ratio of payload to size on disk. The ratio ignores one segment
// of that size, because the oldest segment may hold mostly purged entries.
func (u usage) inValues(disk int64) int64 {
	if used := u.log - segment; used > u.values {
		return int64(float64(disk) * float64(u.values) / float64(used))
	}
	return disk
}

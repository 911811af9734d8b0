package retention

import (
	"github.com/phxsql/phxsql/internal/admin/config"
)

// Sizes in bytes.
const (
	// The automatic limit is a quarter of the volume. Its maximum bounds the time for which a
	// returning member replays the log instead of cloning.
	maxAutoLimit = 32 << 30
	// unknownLimit applies if the size of the volume is unknown.
	unknownLimit = 8 << 30
	// The log leaves a tenth of the volume free, within these bounds. That space absorbs the writes
	// between two purges.
	minReserve, maxReserve = 256 << 20, 2 << 30
	// segment is the unit in which the log frees space.
	segment = 64 << 20
)

// usage describes the log's volume in bytes.
type usage struct {
	size, free int64 // of the volume; 0 if unknown
	data       int64 // of mysqld
	log        int64 // on disk
	values     int64 // in the log, without the overhead of its records
}

// budget is the space that the configuration and the volume allow the log.
type budget struct {
	limit int64 // bytes on disk, above which lagging members and readers lose their entries
	// keep is the amount that is always retained, and history is the most that log.keep_for
	// retains. Both are bytes of values.
	keep, history int64
	// urgent means that the log must be purged as often as possible.
	urgent bool
}

func budgetFor(c config.Log, u usage) budget {
	b := budget{limit: configuredLimit(c, u.size)}
	history := b.limit / 2
	if u.size > 0 {
		reserve := reserveOf(u.size)
		available := u.log + u.free - reserve
		b.limit = min(b.limit, max(available, 2*segment))
		// A rebuild, a full backup and a trial restore each need space for a second copy of the data.
		history = min(b.limit/2, available-reserve, u.size-2*u.data-u.data/10-reserve)
		b.urgent = u.log > b.limit/4*3 && u.free < 4*reserve
	}
	b.keep = min(int64(c.Keep), u.inValues(b.limit/2))
	b.history = max(b.keep, u.inValues(history))
	return b
}

func reserveOf(volume int64) int64 { return min(max(volume/10, minReserve), maxReserve) }

func configuredLimit(c config.Log, volume int64) int64 {
	if c.Limit != 0 {
		return int64(c.Limit)
	}
	limit := int64(unknownLimit)
	if volume > 0 {
		limit = min(max(volume/4, 2*segment), maxAutoLimit)
	}
	if c.Keep > config.DefaultLogKeep {
		limit = max(limit, 2*int64(c.Keep))
	}
	return limit
}

// inValues converts bytes on disk to bytes of values. The oldest segment may be mostly purged.
func (u usage) inValues(disk int64) int64 {
	if used := u.log - segment; used > u.values {
		return int64(float64(disk) * float64(u.values) / float64(used))
	}
	return disk
}

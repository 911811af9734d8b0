package mysqld

import "context"

// binlogFile is a row of SHOW BINARY LOGS.
type binlogFile struct {
	name string
	size int64
}

// maxBinlogSize returns the size at which binary logs and relay logs are rotated. Only whole files
// are purged, so they must be small on a small volume.
func (c Config) maxBinlogSize() int64 {
	const least, most = 16 << 20, 256 << 20
	if c.VolumeSize == 0 {
		return most
	}
	return min(max(c.VolumeSize/32>>20<<20, least), most)
}

// Purge deletes the oldest binary logs until the rest has at most size bytes. It keeps the two newest
// files, and the server keeps any that a replica is reading.
func (b *Binlog) Purge(ctx context.Context, size int64) error {
	files, err := b.files(ctx)
	if err != nil {
		return err
	}
	first := firstRetained(files, size)
	if first == 0 {
		return nil
	}
	return b.exec(ctx, "purge binary logs", "PURGE BINARY LOGS TO '"+files[first].name+"'")
}

func firstRetained(files []binlogFile, size int64) int {
	for n := len(files) - 1; n >= 0; n-- {
		if size -= files[n].size; size < 0 && n < len(files)-2 {
			return n + 1
		}
	}
	return 0
}

package sqladmin

import "context"

// binlogFile is a row of SHOW BINARY LOGS.
type binlogFile struct {
	name string
	size int64
}

// Purge deletes the oldest binary logs until the remaining files total at most the given size in
// bytes. It keeps the two newest files, and the server keeps any file that a replica is reading.
func (b *Binlog) Purge(ctx context.Context, size int64) error {
	files, err := b.files(ctx)
	if err != nil {
		return err
	}
	first := firstRetained(files, size)
	if first == 0 {
		return nil
	}
	return b.Exec(ctx, "purge binary logs", "PURGE BINARY LOGS TO '"+files[first].name+"'")
}

func firstRetained(files []binlogFile, size int64) int {
	for n := len(files) - 1; n >= 0; n-- {
		if size -= files[n].size; size < 0 && n < len(files)-2 {
			return n + 1
		}
	}
	return 0
}

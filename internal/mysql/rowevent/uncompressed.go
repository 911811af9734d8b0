package rowevent

import "github.com/phxsql/phxsql/internal/mysql/binlog"

// Uncompressed calls binlog.Uncompressed.
func Uncompressed(events []byte) []byte { return binlog.Uncompressed(events) }

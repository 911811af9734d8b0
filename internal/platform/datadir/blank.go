package datadir

import (
	"errors"

	"github.com/phxsql/phxsql/vfs"
	"github.com/phxsql/phxsql/wal"
)

// Blank reports whether the log in a data directory is missing or empty. If so, the node has never
// voted in Paxos, so its ID can still be changed safely.
func Blank(dir string) (bool, error) {
	if !HasLog(dir) {
		return true, nil
	}
	if err := CheckLog(dir); err != nil {
		return false, err
	}
	for r, err := range wal.Records(vfs.OS{}, LogDir(dir)) {
		switch {
		case errors.Is(err, wal.ErrNoLog):
			return true, nil
		case err != nil:
			return false, err
		case r.Damage != nil || r.Record.Group != 0:
			return false, nil
		}
	}
	return true, nil
}

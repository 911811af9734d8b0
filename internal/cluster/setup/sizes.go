package setup

import (
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/platform/proc"
)

const (
	sizeStep config.Size = 128 << 20
	// maxRedoLog limits the time of crash recovery, which grows with the redo log.
	maxRedoLog config.Size = 2 << 30
)

// machine holds the resources from which setup derives sizes. A value is 0 if it is unknown.
type machine struct{ memory, freeDisk config.Size }

// measureMachine returns the memory, and the free space where a directory is or will be created.
func measureMachine(dir string) (m machine) {
	m.memory = config.Size(proc.Memory())
	var st unix.Statfs_t
	for unix.Statfs(dir, &st) != nil {
		if dir == filepath.Dir(dir) {
			return m
		}
		dir = filepath.Dir(dir)
	}
	m.freeDisk = config.Size(st.Bavail) * config.Size(st.Bsize)
	return m
}

// bufferPool is half of the memory.
func (m machine) bufferPool() config.Size { return max(m.memory/2/sizeStep, 1) * sizeStep }

// redoLog is an eighth of the buffer pool if the disk allows. It is 0 where MySQL's default is enough.
func (m machine) redoLog(bufferPool config.Size) config.Size {
	return min(bufferPool/8, m.freeDisk/32, maxRedoLog) / sizeStep * sizeStep
}

package replicator

import (
	"bytes"
	"fmt"
	"io"
	"os"
)

// maxMemory is the size up to which a transaction is buffered in memory. A larger one is spooled to
// disk until it is complete.
const maxMemory = 16 << 20

// spool buffers the events of one transaction. It is reused for the next transaction.
type spool struct {
	dir  string // directory for the temporary file of a large transaction
	mem  bytes.Buffer
	file *os.File // already unlinked; nil while the transaction is in memory
	size uint64
}

func (s *spool) Write(b []byte) (int, error) {
	s.size += uint64(len(b))
	if s.file == nil && s.mem.Len()+len(b) <= maxMemory {
		return s.mem.Write(b)
	}
	if s.file == nil {
		f, err := os.CreateTemp(s.dir, "followed-")
		if err != nil {
			return 0, fmt.Errorf("spool a large transaction: %w", err)
		}
		s.file = f
		if err := os.Remove(f.Name()); err != nil {
			return 0, fmt.Errorf("spool a large transaction: %w", err)
		}
		if _, err := s.mem.WriteTo(f); err != nil {
			return 0, fmt.Errorf("spool a large transaction: %w", err)
		}
	}
	n, err := s.file.Write(b)
	if err != nil {
		return n, fmt.Errorf("spool a large transaction: %w", err)
	}
	return n, nil
}

// content returns a reader for all buffered events.
func (s *spool) content() (io.Reader, error) {
	if s.file == nil {
		return bytes.NewReader(s.mem.Bytes()), nil
	}
	if _, err := s.file.Seek(0, io.SeekStart); err != nil {
		return nil, fmt.Errorf("read a large transaction again: %w", err)
	}
	return s.file, nil
}

func (s *spool) reset() {
	if s.file != nil {
		_ = s.file.Close()
		s.file = nil
	}
	if s.mem.Cap() > 1<<20 {
		s.mem = bytes.Buffer{}
	}
	s.mem.Reset()
	s.size = 0
}

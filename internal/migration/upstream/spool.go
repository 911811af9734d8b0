package upstream

import (
	"bytes"
	"fmt"
	"io"
	"os"
)

// maxMemory is how much of a transaction is kept in memory; a larger one waits on the disk until
// all of it has come.
const maxMemory = 16 << 20

// spool keeps the events of one transaction. It is used again for the next one.
type spool struct {
	dir  string // for large ones
	mem  bytes.Buffer
	file *os.File // without a name; nil while everything is in memory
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
			return 0, fmt.Errorf("keep a large transaction: %w", err)
		}
		s.file = f
		if err := os.Remove(f.Name()); err != nil {
			return 0, fmt.Errorf("keep a large transaction: %w", err)
		}
		if _, err := s.mem.WriteTo(f); err != nil {
			return 0, fmt.Errorf("keep a large transaction: %w", err)
		}
	}
	n, err := s.file.Write(b)
	if err != nil {
		return n, fmt.Errorf("keep a large transaction: %w", err)
	}
	return n, nil
}

// content gives everything from the beginning.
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

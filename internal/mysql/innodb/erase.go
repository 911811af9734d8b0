package innodb

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// ErrChecksum means that a page or a redo block does not have a valid CRC-32C checksum. It is
// damaged, or its format is unknown.
var ErrChecksum = errors.New("its checksum is not a valid CRC-32C")

// Extent is a part of a file that holds plain text which InnoDB no longer needs: one page of the
// change buffer, or consecutive blocks of the redo log. Each page and each block is valid before and
// after its erasure, regardless of the others.
type Extent struct {
	File   string `json:"file"` // relative to the data directory
	Offset int64  `json:"offset"`
	// RedoHeader is the first block of a redo log file, and nil for a page. InnoDB renames and reuses
	// those files, so their names do not identify them.
	RedoHeader []byte `json:"redo_header,omitempty"`
	// Old is the content before the erasure.
	Old []byte `json:"-"`
}

// erased returns the content after the erasure.
func (x Extent) erased() []byte {
	if x.RedoHeader != nil {
		return make([]byte, len(x.Old))
	}
	p := page(bytes.Clone(x.Old))
	p.makeUnused()
	return p
}

// unit returns the size of the extent's pages or blocks.
func (x Extent) unit() int {
	if x.RedoHeader != nil {
		return redoBlockSize
	}
	return len(x.Old)
}

// state is what has become of a page or a block of an Extent.
type state int

const (
	stateOld    state = iota
	stateErased       // completely
	stateTorn         // a power failure has interrupted its erasure or its restoration
	stateReused       // InnoDB has written it since, with a new log sequence number
)

func stateOf(stored, old, erased []byte) state {
	switch {
	case bytes.Equal(stored, old):
		return stateOld
	case bytes.Equal(stored, erased):
		return stateErased
	}
	for i, b := range stored {
		if b != old[i] && b != erased[i] {
			return stateReused
		}
	}
	return stateTorn
}

// Editor writes extents to the files of a stopped server. It never overwrites what InnoDB has
// written since an extent was found, so its methods may be repeated, also after the server has run.
// Changes are durable after Close.
type Editor struct {
	Dir string // the data directory

	written []*os.File
}

// Erase removes the plain text of an extent.
func (e *Editor) Erase(x Extent) error { return e.replace(x, x.erased(), stateOld) }

// Restore is the inverse of Erase.
func (e *Editor) Restore(x Extent) error { return e.replace(x, x.Old, stateErased, stateTorn) }

// RestoreTorn restores only what an interrupted Erase or Restore has left invalid.
func (e *Editor) RestoreTorn(x Extent) error { return e.replace(x, x.Old, stateTorn) }

// replace gives new content to the pages or blocks of an extent that are in one of the given states.
func (e *Editor) replace(x Extent, content []byte, from ...state) error {
	path := filepath.Join(e.Dir, x.File)
	stored, err := x.readFrom(path)
	if stored == nil {
		return err
	}
	erased, changed := x.erased(), false
	for at := 0; at < len(stored); at += x.unit() {
		end := at + x.unit()
		if slices.Contains(from, stateOf(stored[at:end], x.Old[at:end], erased[at:end])) {
			copy(stored[at:end], content[at:end])
			changed = true
		}
	}
	if !changed {
		return nil
	}
	return e.write(path, stored, x.Offset)
}

// readFrom returns the current content of an extent, or nil if InnoDB has removed, shortened or
// reused its file.
func (x Extent) readFrom(path string) ([]byte, error) {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // only read
	header, stored := make([]byte, len(x.RedoHeader)), make([]byte, len(x.Old))
	if _, err = f.ReadAt(header, 0); err == nil {
		_, err = f.ReadAt(stored, x.Offset)
	}
	if err != nil || !bytes.Equal(header, x.RedoHeader) {
		return nil, ignoreEOF(err)
	}
	return stored, nil
}

func (e *Editor) write(path string, content []byte, offset int64) error {
	if len(e.written) == 0 || e.written[len(e.written)-1].Name() != path {
		f, err := os.OpenFile(path, os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		e.written = append(e.written, f)
	}
	_, err := e.written[len(e.written)-1].WriteAt(content, offset)
	return err
}

// Close syncs the files that have changed.
func (e *Editor) Close() (err error) {
	for _, f := range e.written {
		err = errors.Join(err, f.Sync(), f.Close())
	}
	e.written = nil
	return err
}

func ignoreEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// Package vfs is the file system interface of the log. It has only the methods that package wal
// needs.
//
// There are three implementations. OS is the real file system. Mem is in memory, is deterministic,
// and can simulate crashes, after which only synced data is guaranteed to exist. Faulty wraps
// another FS and injects the errors that a callback chooses.
//
// A user of this package may rely on the following after a power failure, and Mem guarantees no
// more:
//
//   - Bytes written before a successful File.Sync are intact.
//   - Bytes written after the last Sync may be present, absent, or partly present. The unit is a
//     512-byte sector: each sector of a write survives or not, independently of the others.
//     Bytes of a sector that the write did not cover keep their value.
//   - Creating, renaming or removing a file is durable only after SyncDir of its
//     directory. Before that, each such change survives or not, independently of the others.
package vfs

import (
	"errors"
	"io"
)

// SectorSize is the unit, in bytes, in which writes are atomic during a power failure.
const SectorSize = 512

// ErrLocked is returned by FS.Lock when the lock is already held.
var ErrLocked = errors.New("lock is held by another process")

// FS is a file system. Names are slash-separated paths, as produced by package path/filepath.
// Errors wrap those of package io/fs (fs.ErrNotExist, fs.ErrExist). All methods are safe for
// concurrent use.
type FS interface {
	// Create makes a new file for reading and writing; it is an error if the
	// name exists.
	Create(name string) (File, error)
	// Open opens a file for reading.
	Open(name string) (File, error)
	// OpenReadWrite opens an existing file for reading and writing.
	OpenReadWrite(name string) (File, error)
	// Remove removes a file. Files that are open stay readable.
	Remove(name string) error
	// Rename renames a file within its directory, replacing any existing file with the new name.
	Rename(from, to string) error
	// MkdirAll creates a directory and its parents. It does not sync them.
	MkdirAll(dir string) error
	// List returns the names (without directory) in dir, ascending.
	List(dir string) ([]string, error)
	// Stat returns information about a file or directory.
	Stat(name string) (Info, error)
	// Lock acquires an exclusive lock, which is released at the latest when the process exits. It
	// creates the file if needed. If the lock is held, it returns a wrapped ErrLocked without
	// waiting. Closing the result unlocks.
	Lock(name string) (io.Closer, error)
	// SyncDir makes the entries of dir durable.
	SyncDir(dir string) error
	// FreeSpace returns the bytes that may still be written below dir.
	FreeSpace(dir string) (int64, error)
}

// File is an open file. ReadAt and the write methods may be called concurrently.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	// WritePiecesAt is a vectored WriteAt: it writes the buffers consecutively, without first
	// concatenating them.
	WritePiecesAt(pieces [][]byte, off int64) (int, error)
	// Sync makes the content durable, along with the size if it is needed to read the content
	// (fdatasync). After an error, the state of all writes since the last successful Sync is
	// unknown, and a retry does not repair it.
	Sync() error
	// Preallocate reserves space so that the file has at least size bytes; new bytes read as zero.
	// A full disk is reported here rather than by later writes.
	Preallocate(size int64) error
	// Truncate sets the size; new bytes read as zero.
	Truncate(size int64) error
	// DropCache advises the system that the durable part of the file is unlikely to be read soon
	// and need not stay cached. It does not change the file's content and cannot fail.
	DropCache()
	// Size returns the size in bytes.
	Size() (int64, error)
}

// Info is the result of Stat.
type Info struct {
	Size int64 // bytes; undefined for a directory
	Dir  bool
}

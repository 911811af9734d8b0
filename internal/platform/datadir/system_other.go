//go:build !linux

package datadir

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// Nodes run only on Linux. These declarations let the operator's commands build for other systems.

const renameExchange = 0

func renameWithFlags(_, _ string, _ uint) error { return errors.ErrUnsupported }

func syncData(f *os.File) error { return f.Sync() }

// syncFileSystem syncs all file systems. That suffices for the downloads that the commands keep.
func syncFileSystem(*os.File) error { return unix.Sync() }

func startWriteBack(*os.File) {}

// InMemory recognizes no file system.
func InMemory(string) bool { return false }

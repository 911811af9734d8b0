package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/phxsql/phxsql/paxos"
)

// Directory entries of a node that chooses its own ID. They are hidden, so Claim accepts a
// directory that contains nothing else.
const (
	creatingName = ".creating" // the node has decided to create a cluster
	discardName  = ".discard"  // the content is to be moved to formerName
	formerName   = ".former"   // what the directory held under its previous ID
)

// Settle returns the ID under which a node continues in a data directory, or 0 if it must choose
// one. It first sets aside content that was discarded or that has lost its log.
func Settle(dir string) (paxos.NodeID, error) {
	id, err := Owner(dir)
	switch {
	case err != nil:
		return 0, err
	case has(dir, discardName):
		return 0, setAside(dir)
	case id == 0:
		return 0, checkUnused(dir)
	case Restoring(dir):
		return 0, nil
	case Creating(dir):
		if blank, err := Blank(dir); err != nil || blank {
			return 0, err
		}
	case !HasLog(dir):
		if err := Discard(dir); err != nil {
			return 0, err
		}
		return 0, setAside(dir)
	}
	return id, nil
}

// BeginCreation records that the node creates a cluster.
func BeginCreation(dir string) error {
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return fmt.Errorf("create data directory: %w", err)
	}
	return WriteFile(filepath.Join(dir, creatingName), nil)
}

// Creating reports whether BeginCreation was called, and EndCreation was not.
func Creating(dir string) bool { return has(dir, creatingName) }

// EndCreation records that the node has a cluster.
func EndCreation(dir string) error { return os.RemoveAll(filepath.Join(dir, creatingName)) }

// Discard makes the next Settle set the content of a data directory aside, replacing any content
// that was set aside earlier.
func Discard(dir string) error {
	if err := errors.Join(RemoveFormer(dir), EndCreation(dir)); err != nil {
		return err
	}
	return WriteFile(filepath.Join(dir, discardName), nil)
}

// HasFormer reports whether a data directory holds content that was set aside.
func HasFormer(dir string) bool { return has(dir, formerName) }

// RemoveFormer deletes that content.
func RemoveFormer(dir string) error { return os.RemoveAll(filepath.Join(dir, formerName)) }

// setAside can be repeated after a crash: the marker is removed last.
func setAside(dir string) error {
	entries, err := os.ReadDir(dir)
	if err == nil {
		err = os.MkdirAll(filepath.Join(dir, formerName), 0o750)
	}
	for _, e := range entries {
		if err == nil && isContent(e) {
			err = os.Rename(filepath.Join(dir, e.Name()), filepath.Join(dir, formerName, e.Name()))
		}
	}
	if err == nil {
		err = Sync(dir)
	}
	if err == nil {
		err = os.Remove(filepath.Join(dir, discardName))
	}
	if err != nil {
		return fmt.Errorf("set the former data aside: %w", err)
	}
	return Sync(dir)
}

func has(dir, name string) bool {
	_, err := os.Lstat(filepath.Join(dir, name))
	return !errors.Is(err, fs.ErrNotExist)
}

package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/phxsql/phxsql/paxos"
)

// These files and directories exist in the data directory of a node that chooses its own ID. Their
// names begin with a dot, so Claim treats a directory with only these entries as empty.
const (
	creatingName = ".creating" // marks that the node has decided to create a cluster
	discardName  = ".discard"  // marks that the next Settle must move the directory's content aside
	formerName   = ".former"   // subdirectory with the content that the node had under its previous ID
)

// JoinFileName is the file that exists in a data directory until the node has joined its cluster.
const JoinFileName = "join.json"

// Settle prepares the data directory at the start of a node that is configured with
// bootstrap.members. It returns the node's ID, or 0 if the node must choose a new ID.
//
// If Discard was called or the replicated log is missing, Settle moves the directory's content to
// the subdirectory ".former", and returns 0. However, if ".former" already holds the data of an
// earlier ID, the current content comes from an incomplete join. Settle then deletes the current
// content, and keeps ".former". Settle also returns 0 after an interrupted restore, join or cluster
// creation.
func Settle(dir string) (paxos.NodeID, error) {
	id, err := Owner(dir)
	switch {
	case err != nil:
		return 0, err
	case has(dir, discardName):
		// If both dir and ".former" have a node.json, the content of dir comes from an incomplete
		// join. An interrupted setAside would leave that file in only one of them.
		if id != 0 && has(filepath.Join(dir, formerName), nodeFileName) {
			if err := abandonJoin(dir); err != nil {
				return 0, err
			}
		}
		return 0, setAside(dir)
	case id == 0:
		return 0, checkUnused(dir)
	case Restoring(dir):
		return 0, nil
	case Creating(dir):
		if blank, err := Blank(dir); err != nil || blank {
			return 0, err
		}
	case !HasLog(dir) && HasFormer(dir):
		return 0, abandonJoin(dir)
	case !HasLog(dir):
		if err := Discard(dir); err != nil {
			return 0, err
		}
		return 0, setAside(dir)
	}
	return id, nil
}

// BeginCreation records that the node has begun to create a cluster.
func BeginCreation(dir string) error {
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return fmt.Errorf("create data directory: %w", err)
	}
	return WriteFile(filepath.Join(dir, creatingName), nil)
}

// Creating reports whether BeginCreation was called, and EndCreation was not.
func Creating(dir string) bool { return has(dir, creatingName) }

// EndCreation records that the node now belongs to a cluster, and is no longer creating one.
func EndCreation(dir string) error { return os.RemoveAll(filepath.Join(dir, creatingName)) }

// Discard marks a data directory, so that the next call of Settle moves the directory's content to
// a hidden subdirectory. Discard also deletes any content that was moved there earlier. However, it
// keeps that content if the node is still joining its cluster.
func Discard(dir string) error {
	if has(dir, discardName) {
		return nil // Settle may have begun to move or delete the content
	}
	if !has(dir, JoinFileName) {
		if err := RemoveFormer(dir); err != nil {
			return err
		}
	}
	if err := EndCreation(dir); err != nil {
		return err
	}
	return WriteFile(filepath.Join(dir, discardName), nil)
}

// HasFormer reports whether a data directory holds old content that Settle has moved aside.
func HasFormer(dir string) bool { return has(dir, formerName) }

// RemoveFormer deletes the old content that Settle has moved aside.
func RemoveFormer(dir string) error { return os.RemoveAll(filepath.Join(dir, formerName)) }

// setAside moves the directory's content to the subdirectory ".former". It removes the marker file
// ".discard" last, so that the move is repeated after a crash.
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

// abandonJoin cleans up after a node that began to join a cluster, but stopped before it had
// created its replicated log, or lost its ID before it had joined. It deletes the files of that
// attempt, and keeps the older data in ".former". It removes node.json last, so that the deletion
// is repeated after a crash.
func abandonJoin(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if err == nil && isContent(e) && e.Name() != nodeFileName {
			err = os.RemoveAll(filepath.Join(dir, e.Name()))
		}
	}
	if err == nil {
		err = Sync(dir)
	}
	if err == nil {
		err = os.Remove(filepath.Join(dir, nodeFileName))
	}
	if err != nil {
		return fmt.Errorf("delete the files of an interrupted join: %w", err)
	}
	return Sync(dir)
}

func has(dir, name string) bool {
	_, err := os.Lstat(filepath.Join(dir, name))
	return !errors.Is(err, fs.ErrNotExist)
}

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
// Settle returns 0 after an interrupted restore, join or cluster creation. It also returns 0 if
// Discard was called or the replicated log is missing. In these last two cases, it moves the
// directory's content to the subdirectory ".former".
//
// There is one exception. If ".former" already holds the data of an earlier ID, the node has not
// finished joining under its current ID. Settle then deletes the current content, and keeps
// ".former".
func Settle(dir string) (paxos.NodeID, error) {
	if err := CheckLog(dir); err != nil {
		return 0, err
	}
	id, err := Owner(dir)
	switch {
	case err != nil:
		return 0, err
	case has(dir, discardName):
		// If both dir and ".former" have a node.json, the content of dir comes from an incomplete
		// join. It cannot be the rest of an interrupted setAside, because setAside renames
		// node.json, so the file is never in both places.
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
// a hidden subdirectory. Discard deletes what that subdirectory holds from an earlier move, unless
// the node has not finished joining its cluster since then.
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

// FormerDir returns the directory to which Settle moves old content.
func FormerDir(dir string) string { return filepath.Join(dir, formerName) }

// RemoveFormer deletes the old content that Settle has moved aside.
func RemoveFormer(dir string) error {
	former := filepath.Join(dir, formerName)
	if _, err := os.Readlink(former); err == nil { // Settle creates no link, so its target is not the node's
		return os.Remove(former)
	}
	if err := RemoveLog(former); err != nil {
		return err
	}
	return os.RemoveAll(former)
}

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

// abandonJoin deletes the files of a failed attempt to join a cluster, and keeps the older data in
// ".former". The node either stopped before it had created its replicated log, or had to give up
// its ID before the join was complete. It removes node.json last, so that the deletion is repeated
// after a crash.
func abandonJoin(dir string) error {
	entries, err := os.ReadDir(dir)
	if err == nil {
		err = RemoveLog(dir)
	}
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

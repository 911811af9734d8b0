// Package datadir manages a node's data directory: it records which node owns it, writes small
// files in it, and checks that its disk is suitable for a log.
package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/release"
	"github.com/phxsql/phxsql/paxos"
)

// nodeFile records which node owns a data directory. This keeps two different nodes from using one
// directory after a configuration file is copied.
type nodeFile struct {
	Format     int          `json:"format"`
	Node       paxos.NodeID `json:"node"`
	Encryption *Encryption  `json:"encryption,omitempty"`
	// Version is the cluster's version, or 0 if no release with a number has raised it.
	Version release.Number `json:"cluster_version,omitempty"`
}

// format returns the version that the content requires. A release refuses an unknown one before it
// opens anything else.
func (f nodeFile) format() int {
	switch {
	case f.Version != 0:
		return 3
	case f.Encryption != nil:
		return 2
	}
	return 1
}

// updating keeps the components of a node from undoing each other's changes of its nodeFile.
var updating sync.Mutex

// updateNodeFile changes the record of a directory durably. The record must then name a node.
func updateNodeFile(dir string, change func(*nodeFile)) error {
	updating.Lock()
	defer updating.Unlock()
	f, err := readNodeFile(dir)
	if err != nil {
		return err
	}
	change(&f)
	if f.Node == 0 {
		return fmt.Errorf("update data directory %s: %s is missing", dir, nodeFileName)
	}
	f.Format = f.format()
	return Save(filepath.Join(dir, nodeFileName), f)
}

const nodeFileName = "node.json"

// ErrOtherNode means that a data directory belongs to another node.
var ErrOtherNode = errors.New("the directory belongs to another node")

// Claim creates the data directory and records this node as its owner. It rejects a directory that
// contains unrelated files, or holds an incomplete restore. It also rejects a directory that
// belongs to another node (ErrOtherNode), unless the replicated log in that directory is empty; see
// Blank.
func Claim(dir string, node paxos.NodeID) error {
	if err := CheckClaim(dir, node, false); err != nil {
		return err
	}
	owner, err := Owner(dir)
	if err != nil || owner == node {
		return err
	}
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return fmt.Errorf("create data directory: %w", err)
	}
	return Mark(dir, node)
}

// Owner returns the node that has claimed a data directory, or 0.
func Owner(dir string) (paxos.NodeID, error) {
	f, err := readNodeFile(dir)
	return f.Node, err
}

func readNodeFile(dir string) (nodeFile, error) {
	f, found, err := Load[nodeFile](filepath.Join(dir, nodeFileName))
	if f.Version > release.Current {
		return nodeFile{}, hint.Add(fmt.Errorf("open data directory %s: its cluster has completed an upgrade to a later release of PhxSQL", dir),
			"install the release that the other members run")
	}
	if errors.Is(err, ErrCorrupt) || (found && (f.Format != f.format() || f.Node == 0)) {
		return nodeFile{}, hint.Add(fmt.Errorf("open data directory %s: %s was not written by phxsql", dir, nodeFileName),
			"set node.data_dir to another directory")
	}
	if err != nil {
		return f, fmt.Errorf("open data directory: %w", err)
	}
	return f, nil
}

// isContent reports whether a directory entry counts as data. It ignores the lost+found directory
// of a dedicated file system. It also ignores names that begin with a dot. The data directory may
// be the home directory of the node's user, with hidden files such as a downloaded MySQL.
func isContent(e fs.DirEntry) bool {
	return e.Name() != "lost+found" && !strings.HasPrefix(e.Name(), ".")
}

// checkUnused returns an error if a directory that no node has claimed already contains files.
func checkUnused(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("open data directory: %w", err)
	}
	if slices.ContainsFunc(entries, isContent) {
		return hint.Add(fmt.Errorf("open data directory %s: it is not empty and was not created by phxsql", dir), "set node.data_dir to a new directory")
	}
	return nil
}

// Mark records the owner of a data directory.
func Mark(dir string, node paxos.NodeID) error {
	return updateNodeFile(dir, func(f *nodeFile) { f.Node = node })
}

// ReadVersion returns the cluster's version as a data directory records it, or 0.
func ReadVersion(dir string) (release.Number, error) {
	f, err := readNodeFile(dir)
	return f.Version, err
}

// WriteVersion records the cluster's version. Earlier releases then refuse the directory.
func WriteVersion(dir string, v release.Number) error {
	return updateNodeFile(dir, func(f *nodeFile) { f.Version = v })
}

// MakeDir creates a directory durably, unless it exists.
func MakeDir(dir string) error {
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	return Sync(filepath.Dir(dir))
}

// CheckDisk writes and syncs a small file on the log's disk, and returns how long the sync took. It
// fails if the disk cannot sync, or if the sync exceeds the given limit. The caller passes half the
// lease duration as the limit, because a leader on a slower disk would lose its lease at every
// commit.
func CheckDisk(dir string, limit time.Duration) (took time.Duration, err error) {
	path := filepath.Join(dir, "sync.probe")
	defer os.Remove(path) //nolint:errcheck // a leftover probe is harmless
	f, err := os.OpenFile(path, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o640)
	if err != nil {
		return 0, fmt.Errorf("check disk: %w", err)
	}
	defer f.Close() //nolint:errcheck // the file is already synced
	best := time.Duration(1<<63 - 1)
	for range 3 {
		if _, err := f.WriteAt(make([]byte, 4096), 0); err != nil {
			return 0, fmt.Errorf("check disk: %w", err)
		}
		began := time.Now()
		if err := syncData(f); err != nil {
			return 0, hint.Add(fmt.Errorf("check disk: sync %s: %w", dir, err), "put node.data_dir or node.log_dir on a file system that supports fsync")
		}
		best = min(best, time.Since(began))
	}
	if best > limit {
		return best, hint.Add(fmt.Errorf("check disk: a sync of %s takes %v, half a lease is %v", dir, best, limit),
			"use a faster disk for node.data_dir or node.log_dir, or a longer consensus.lease on all members")
	}
	return best, nil
}

// LogGroup is the Paxos group of a node's only replicated log.
const LogGroup = 1

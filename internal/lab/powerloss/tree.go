package powerloss

import (
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"
)

// maxChanges limits the number of unsynced directory changes. At the limit, the older half of the
// changes becomes durable, as with the kernel's background writeback.
const maxChanges = 4096

// rootID is the node ID that FUSE uses for the root directory.
const rootID = 1

// inode is a file, a directory, or any other file system object.
type inode struct {
	id       uint64
	mode     uint32 // file type and permissions
	uid, gid uint32
	changed  time.Time
	link     string // target of a symbolic link
	area     string // the top-level directory in which the inode was created
	data     *content
	names    map[string]*inode // directory entries that processes see
	durable  map[string]*inode // directory entries that survive a power cut
	links    uint32
	opens    int
}

func (i *inode) dir() bool { return i.mode&syscall.S_IFMT == syscall.S_IFDIR }

// entry is an update of one directory entry. If the field node is nil, the update removes the name
// from the directory.
type entry struct {
	dir  *inode
	name string
	node *inode
}

// change holds the directory updates of one system call, which become durable atomically.
type change []entry

func (c change) touches(dir *inode, name string) bool {
	return slices.ContainsFunc(c, func(e entry) bool { return e.dir == dir && (name == "" || e.name == name) })
}

// tree is the directory tree of a disk. It is not safe for concurrent use.
type tree struct {
	store   string // directory of the backing files
	journal []string
	nodes   map[uint64]*inode
	last    uint64
	pending []change // directory changes that are not durable yet, oldest first
	removed int      // names removed since the last sweep
}

func newTree(store string, journal []string) *tree {
	t := &tree{store: store, journal: journal, nodes: map[uint64]*inode{}}
	root := t.add(&inode{mode: syscall.S_IFDIR | 0o755})
	root.links = 1
	return t
}

// add assigns an inode its number and registers it.
func (t *tree) add(n *inode) *inode {
	t.last++
	n.id, n.changed = t.last, time.Now()
	if n.dir() {
		n.names, n.durable = map[string]*inode{}, map[string]*inode{}
	}
	t.nodes[n.id] = n
	return n
}

// create adds an inode and links it into dir.
func (t *tree) create(dir *inode, name string, n *inode) (*inode, error) {
	if _, ok := dir.names[name]; ok {
		return nil, syscall.EEXIST
	}
	t.add(n)
	n.area = dir.area
	if dir.id == rootID && n.dir() {
		n.area = name
	}
	if n.mode&syscall.S_IFMT == syscall.S_IFREG {
		var err error
		if n.data, err = newContent(filepath.Join(t.store, strconv.FormatUint(n.id, 10))); err != nil {
			delete(t.nodes, n.id)
			return nil, err
		}
	}
	t.apply(change{{dir, name, n}})
	return n, nil
}

// apply makes a directory change visible. The change becomes durable only at a later sync.
func (t *tree) apply(c change) {
	for _, e := range c {
		if old := e.dir.names[e.name]; old != nil {
			old.links--
			delete(e.dir.names, e.name)
			t.removed++
		}
	}
	for _, e := range c {
		e.dir.changed = time.Now()
		if e.node != nil {
			e.dir.names[e.name] = e.node
			e.node.links++
		}
	}
	if t.undoes(c) {
		return
	}
	t.pending = append(t.pending, c)
	if len(t.pending) > maxChanges {
		t.commit(t.pending[:maxChanges/2])
		t.pending = slices.Clone(t.pending[maxChanges/2:])
	}
}

// undoes reports whether the change c only cancels out the creation of a file, as is typical of a
// short-lived temporary file. That is the case if c removes the file, the creation is not durable
// yet, and no other pending change involves the name. If so, undoes also discards the pending
// creation.
func (t *tree) undoes(c change) bool {
	if len(c) != 1 || c[0].node != nil || c[0].dir.durable[c[0].name] != nil {
		return false
	}
	found := -1
	for i, p := range t.pending {
		if p.touches(c[0].dir, c[0].name) {
			if found >= 0 || len(p) != 1 {
				return false
			}
			found = i
		}
	}
	if found < 0 {
		return false
	}
	t.pending = slices.Delete(t.pending, found, found+1)
	return true
}

func (t *tree) unlink(dir *inode, name string, isDir bool) error {
	n := dir.names[name]
	switch {
	case n == nil:
		return syscall.ENOENT
	case isDir && !n.dir():
		return syscall.ENOTDIR
	case !isDir && n.dir():
		return syscall.EISDIR
	case isDir && len(n.names) > 0:
		return syscall.ENOTEMPTY
	}
	t.apply(change{{dir, name, nil}})
	return nil
}

func (t *tree) rename(from *inode, name string, to *inode, as string, noReplace bool) error {
	n, over := from.names[name], to.names[as]
	switch {
	case n == nil:
		return syscall.ENOENT
	case n == over:
		return nil
	case over != nil && noReplace:
		return syscall.EEXIST
	case over != nil && over.dir() && !n.dir():
		return syscall.EISDIR
	case over != nil && !over.dir() && n.dir():
		return syscall.ENOTDIR
	case over != nil && over.dir() && len(over.names) > 0:
		return syscall.ENOTEMPTY
	}
	t.apply(change{{from, name, nil}, {to, as, n}})
	return nil
}

// sync makes pending directory changes durable, as an fsync of the given inode would. Syncing a
// directory makes its own entries durable. In a journaled part of the disk, syncing any inode makes
// all pending changes of that part durable.
func (t *tree) sync(n *inode) {
	journal := slices.Contains(t.journal, n.area) || slices.Contains(t.journal, "")
	if !n.dir() && !journal {
		return
	}
	rest := t.pending[:0:0]
	for _, c := range t.pending {
		if c.touches(n, "") || (journal && (c[0].dir.area == n.area || slices.Contains(t.journal, ""))) {
			t.commit([]change{c})
		} else {
			rest = append(rest, c)
		}
	}
	t.pending = rest
}

func (t *tree) commit(cs []change) {
	for _, c := range cs {
		for _, e := range c {
			if e.node == nil {
				delete(e.dir.durable, e.name)
			} else {
				e.dir.durable[e.name] = e.node
			}
		}
	}
	t.sweep(false)
}

// sweep deletes unreachable inodes. An inode is reachable if it has a name now, would have a name
// after a power cut, or is open. Unless force is set, sweep does nothing until enough names have
// been removed since the last sweep.
func (t *tree) sweep(force bool) {
	if t.removed < 64 && !force {
		return
	}
	t.removed = 0
	live := map[*inode]bool{}
	var mark func(*inode)
	mark = func(n *inode) {
		if n == nil || live[n] {
			return
		}
		live[n] = true
		for _, m := range n.names {
			mark(m)
		}
		for _, m := range n.durable {
			mark(m)
		}
	}
	mark(t.nodes[rootID])
	for _, c := range t.pending {
		for _, e := range c {
			mark(e.dir)
			mark(e.node)
		}
	}
	for id, n := range t.nodes {
		if n.opens > 0 || live[n] {
			continue
		}
		if n.data != nil {
			n.data.drop()
		}
		delete(t.nodes, id)
	}
}

// cut simulates a power cut: it discards the state that is not durable, and treats all files as
// closed.
func (t *tree) cut(chance *rand.Rand) error {
	if chance != nil && len(t.pending) > 0 {
		t.commit(t.pending[:chance.IntN(len(t.pending)+1)])
	}
	t.pending = nil
	for _, n := range t.nodes {
		n.opens, n.links = 0, 0
		if n.dir() {
			n.names = maps.Clone(n.durable)
		}
	}
	t.sweep(true)
	for _, id := range slices.Sorted(maps.Keys(t.nodes)) {
		n := t.nodes[id]
		for _, m := range n.names {
			m.links++
		}
		if n.data == nil {
			continue
		}
		if err := n.data.cut(chance); err != nil {
			return err
		}
	}
	t.nodes[rootID].links = 1
	return nil
}

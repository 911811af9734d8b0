package powerloss

import (
	"slices"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// device serves the kernel's FUSE requests. Node IDs are the tree's inode numbers, and also serve
// as file handles.
type device struct {
	fuse.RawFileSystem
	d *Disk
}

func (*device) String() string { return fsName }

// with locks the disk, and calls f with the inode that has the given FUSE node ID.
func (v *device) with(id uint64, f func(*inode) syscall.Errno) fuse.Status {
	if errno := v.d.enter(); errno != 0 {
		return fuse.Status(errno)
	}
	defer v.d.mu.Unlock()
	n := v.d.tree.nodes[id]
	if n == nil {
		return fuse.Status(syscall.ESTALE)
	}
	return fuse.Status(f(n))
}

// change is like with, for a request that changes the inode.
func (v *device) change(id uint64, f func(*inode) syscall.Errno) fuse.Status {
	return v.with(id, func(n *inode) syscall.Errno {
		if v.d.fault(n.area).ReadOnly {
			return syscall.EROFS
		}
		return f(n)
	})
}

func errno(err error) syscall.Errno {
	if err == nil {
		return 0
	}
	return syscall.Errno(fuse.ToStatus(err))
}

func fillEntry(n *inode, out *fuse.EntryOut) {
	out.NodeId, out.Generation = n.id, 1
	out.SetEntryTimeout(cacheTimeout)
	out.SetAttrTimeout(cacheTimeout)
	fillAttr(n, &out.Attr)
}

func (v *device) Lookup(_ <-chan struct{}, h *fuse.InHeader, name string, out *fuse.EntryOut) fuse.Status {
	return v.with(h.NodeId, func(dir *inode) syscall.Errno {
		n := dir.names[name]
		if n == nil {
			return syscall.ENOENT
		}
		fillEntry(n, out)
		return 0
	})
}

func (v *device) GetAttr(_ <-chan struct{}, in *fuse.GetAttrIn, out *fuse.AttrOut) fuse.Status {
	return v.with(in.NodeId, func(n *inode) syscall.Errno {
		out.SetTimeout(cacheTimeout)
		fillAttr(n, &out.Attr)
		return 0
	})
}

func (v *device) SetAttr(_ <-chan struct{}, in *fuse.SetAttrIn, out *fuse.AttrOut) fuse.Status {
	return v.change(in.NodeId, func(n *inode) syscall.Errno {
		if size, ok := in.GetSize(); ok && n.data != nil {
			if e := v.resize(n, int64(size)); e != 0 {
				return e
			}
		}
		if mode, ok := in.GetMode(); ok {
			n.mode = n.mode&syscall.S_IFMT | mode&^syscall.S_IFMT
		}
		if uid, ok := in.GetUID(); ok {
			n.uid = uid
		}
		if gid, ok := in.GetGID(); ok {
			n.gid = gid
		}
		if t, ok := in.GetMTime(); ok {
			n.changed = t
		}
		out.SetTimeout(cacheTimeout)
		fillAttr(n, &out.Attr)
		return 0
	})
}

func (v *device) resize(n *inode, size int64) syscall.Errno {
	if size > n.data.length() {
		if e := v.d.checkSpace(n, size); e != 0 {
			return e
		}
	}
	n.changed = time.Now()
	return errno(n.data.resize(size))
}

// make creates an inode of any type.
func (v *device) make(h *fuse.InHeader, name string, n *inode, out *fuse.EntryOut) fuse.Status {
	n.uid, n.gid = h.Uid, h.Gid
	return v.change(h.NodeId, func(dir *inode) syscall.Errno {
		n, err := v.d.tree.create(dir, name, n)
		if err == nil {
			fillEntry(n, out)
		}
		return errno(err)
	})
}

func (v *device) Mknod(_ <-chan struct{}, in *fuse.MknodIn, name string, out *fuse.EntryOut) fuse.Status {
	return v.make(&in.InHeader, name, &inode{mode: in.Mode}, out)
}

func (v *device) Mkdir(_ <-chan struct{}, in *fuse.MkdirIn, name string, out *fuse.EntryOut) fuse.Status {
	return v.make(&in.InHeader, name, &inode{mode: in.Mode&^syscall.S_IFMT | syscall.S_IFDIR}, out)
}

func (v *device) Symlink(_ <-chan struct{}, h *fuse.InHeader, to, name string, out *fuse.EntryOut) fuse.Status {
	return v.make(h, name, &inode{mode: syscall.S_IFLNK | 0o777, link: to}, out)
}

func (v *device) Readlink(_ <-chan struct{}, h *fuse.InHeader) (link []byte, st fuse.Status) {
	st = v.with(h.NodeId, func(n *inode) syscall.Errno {
		link = []byte(n.link)
		return 0
	})
	return link, st
}

func (v *device) Link(_ <-chan struct{}, in *fuse.LinkIn, name string, out *fuse.EntryOut) fuse.Status {
	return v.change(in.NodeId, func(dir *inode) syscall.Errno {
		n := v.d.tree.nodes[in.Oldnodeid]
		switch {
		case n == nil:
			return syscall.ESTALE
		case dir.names[name] != nil:
			return syscall.EEXIST
		}
		v.d.tree.apply(change{{dir, name, n}})
		fillEntry(n, out)
		return 0
	})
}

func (v *device) Unlink(_ <-chan struct{}, h *fuse.InHeader, name string) fuse.Status {
	return v.change(h.NodeId, func(dir *inode) syscall.Errno { return errno(v.d.tree.unlink(dir, name, false)) })
}

func (v *device) Rmdir(_ <-chan struct{}, h *fuse.InHeader, name string) fuse.Status {
	return v.change(h.NodeId, func(dir *inode) syscall.Errno { return errno(v.d.tree.unlink(dir, name, true)) })
}

func (v *device) Rename(_ <-chan struct{}, in *fuse.RenameIn, name, as string) fuse.Status {
	return v.change(in.NodeId, func(from *inode) syscall.Errno {
		to := v.d.tree.nodes[in.Newdir]
		switch {
		case to == nil:
			return syscall.ESTALE
		case in.Flags&^unix.RENAME_NOREPLACE != 0:
			return syscall.EINVAL
		}
		return errno(v.d.tree.rename(from, name, to, as, in.Flags != 0))
	})
}

func (v *device) Create(c <-chan struct{}, in *fuse.CreateIn, name string, out *fuse.CreateOut) fuse.Status {
	st := v.make(&in.InHeader, name, &inode{mode: in.Mode&^syscall.S_IFMT | syscall.S_IFREG, opens: 1}, &out.EntryOut)
	out.Fh = out.NodeId
	return st
}

// Open lets the kernel keep its cached pages, as does the mount option ExplicitDataCacheControl. A page that is
// dropped during an append can be read again before the write arrives, and then shows zeros instead of the new data.
func (v *device) Open(_ <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	return v.with(in.NodeId, func(n *inode) syscall.Errno {
		if in.Flags&syscall.O_TRUNC != 0 && n.data != nil {
			if e := v.resize(n, 0); e != 0 {
				return e
			}
		}
		n.opens++
		out.Fh = n.id
		out.OpenFlags = fuse.FOPEN_KEEP_CACHE
		return 0
	})
}

func (v *device) Release(_ <-chan struct{}, in *fuse.ReleaseIn) {
	v.d.mu.Lock()
	defer v.d.mu.Unlock()
	if n := v.d.tree.nodes[in.NodeId]; n != nil && n.opens > 0 {
		n.opens--
	}
}

func (v *device) Read(_ <-chan struct{}, in *fuse.ReadIn, buf []byte) (fuse.ReadResult, fuse.Status) {
	var data *content
	st := v.with(in.NodeId, func(n *inode) syscall.Errno {
		data = n.data
		if in.Flags&unix.O_DIRECT == 0 {
			return 0
		}
		_, e := v.d.awaitDevice(n)
		return e
	})
	if st != fuse.OK {
		return nil, st
	}
	if data == nil {
		return nil, fuse.EINVAL
	}
	n, err := data.read(buf, int64(in.Offset))
	return fuse.ReadResultData(buf[:n]), fuse.ToStatus(err)
}

func (v *device) Write(_ <-chan struct{}, in *fuse.WriteIn, p []byte) (uint32, fuse.Status) {
	st := v.change(in.NodeId, func(n *inode) syscall.Errno {
		if n.data == nil {
			return syscall.EINVAL
		}
		if in.Flags&unix.O_DIRECT != 0 {
			if _, e := v.d.awaitDevice(n); e != 0 {
				return e
			}
		}
		if end := int64(in.Offset) + int64(len(p)); end > n.data.length() {
			if e := v.d.checkSpace(n, end); e != 0 {
				return e
			}
		}
		n.changed = time.Now()
		if err := n.data.write(p, int64(in.Offset)); err != nil {
			return errno(err)
		}
		if in.Flags&unix.O_DSYNC != 0 {
			return v.d.sync(n)
		}
		return 0
	})
	if st != fuse.OK {
		return 0, st
	}
	return uint32(len(p)), st
}

func (v *device) Flush(<-chan struct{}, *fuse.FlushIn) fuse.Status { return fuse.OK }

func (v *device) Fsync(_ <-chan struct{}, in *fuse.FsyncIn) fuse.Status {
	return v.with(in.NodeId, v.d.sync)
}

func (v *device) FsyncDir(_ <-chan struct{}, in *fuse.FsyncIn) fuse.Status {
	return v.with(in.NodeId, v.d.sync)
}

// The supported modes of fallocate.
const (
	keepSize  = 1
	punchHole = 2
)

func (v *device) Fallocate(_ <-chan struct{}, in *fuse.FallocateIn) fuse.Status {
	return v.change(in.NodeId, func(n *inode) syscall.Errno {
		from, to := int64(in.Offset), int64(in.Offset+in.Length)
		switch {
		case n.data == nil:
			return syscall.EINVAL
		case in.Mode == keepSize|punchHole:
			return errno(n.data.zero(from, to))
		case in.Mode == keepSize:
			return v.d.checkSpace(n, to)
		case in.Mode != 0:
			return syscall.EOPNOTSUPP
		case to > n.data.length():
			return v.resize(n, to)
		}
		return 0
	})
}

func (v *device) OpenDir(_ <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	return v.with(in.NodeId, func(dir *inode) syscall.Errno {
		es := []fuse.DirEntry{{Name: ".", Mode: syscall.S_IFDIR}, {Name: "..", Mode: syscall.S_IFDIR}}
		for name, n := range dir.names {
			es = append(es, fuse.DirEntry{Name: name, Mode: n.mode, Ino: n.id})
		}
		slices.SortFunc(es, func(a, b fuse.DirEntry) int {
			if a.Name < b.Name {
				return -1
			}
			return 1
		})
		v.d.handles++
		out.Fh = v.d.handles
		v.d.dirs[out.Fh] = es
		return 0
	})
}

func (v *device) ReadDir(_ <-chan struct{}, in *fuse.ReadIn, out *fuse.DirEntryList) fuse.Status {
	return v.with(in.NodeId, func(*inode) syscall.Errno {
		es := v.d.dirs[in.Fh]
		for i := in.Offset; i < uint64(len(es)) && out.AddDirEntry(es[i]); i++ {
		}
		return 0
	})
}

func (v *device) ReleaseDir(in *fuse.ReleaseIn) {
	v.d.mu.Lock()
	defer v.d.mu.Unlock()
	delete(v.d.dirs, in.Fh)
}

func (v *device) Access(<-chan struct{}, *fuse.AccessIn) fuse.Status { return fuse.OK }

// StatFs reports the size of the disk and its free space. As on virtiofs, Bsize is not the unit of the counts.
func (v *device) StatFs(_ <-chan struct{}, h *fuse.InHeader, out *fuse.StatfsOut) fuse.Status {
	return v.with(h.NodeId, func(n *inode) syscall.Errno {
		const blocks = diskSize / blockSize
		*out = fuse.StatfsOut{Blocks: blocks, Bsize: 1 << 20, Frsize: blockSize, NameLen: 255, Files: 1 << 20, Ffree: 1 << 20}
		out.Bfree = uint64(v.d.free(n.area) / blockSize)
		out.Bavail = out.Bfree
		return 0
	})
}

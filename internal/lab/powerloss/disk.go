package powerloss

import (
	"errors"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// fuseDevice is the kernel's FUSE interface.
const fuseDevice = "/dev/fuse"

// fsName is the file system subtype that identifies simulated disks in /proc/self/mounts. The
// device field of such a mount entry holds the ID of the process that serves the disk.
const fsName = "powerloss"

// Options configure a Disk.
type Options struct {
	// Dir is the mount point. It is created if it does not exist.
	Dir string
	// Store is the directory for the disk's backing files. It must not exist.
	Store string
	// Journal lists the top-level directories that behave like a journaling file system: any sync
	// in them makes all earlier directory changes durable. An empty name means the whole disk.
	Journal []string
}

// Disk is a mounted file system. Its methods are safe for concurrent use, but the calling process
// must not keep files on the disk open.
type Disk struct {
	opt    Options
	server *fuse.Server

	mu       sync.Mutex
	tree     *tree
	faults   map[string]Fault
	capacity int64 // the limit on the total size of all files, or 0; see LeaveSpace
	frozen   bool
	cutting  bool          // true during a power cut, when requests in flight must fail
	changed  chan struct{} // closed when anything above changes
	dirs     map[uint64][]fuse.DirEntry
	handles  uint64
	waiting  int // requests blocked on a frozen or stuck disk
}

// Mount creates and mounts an empty disk. The caller must Close it.
func Mount(opt Options) (*Disk, error) {
	removeDead()
	if err := os.MkdirAll(opt.Dir, 0o755); err != nil {
		return nil, fmt.Errorf("mount disk: %w", err)
	}
	if err := os.Mkdir(opt.Store, 0o700); err != nil {
		return nil, fmt.Errorf("make store of disk: %w", err)
	}
	d := &Disk{opt: opt, tree: newTree(opt.Store, opt.Journal), faults: map[string]Fault{}, changed: make(chan struct{})}
	if err := d.mount(); err != nil {
		return nil, errors.Join(err, os.RemoveAll(opt.Store))
	}
	return d, nil
}

// mount mounts the FUSE file system.
func (d *Disk) mount() error {
	d.dirs = map[uint64][]fuse.DirEntry{}
	d.frozen = false
	d.cutting = false
	// Child processes must not inherit the FUSE descriptor, so prevent forks until it is marked
	// close-on-exec. If a child held the descriptor when this process died, requests to the disk
	// would hang instead of failing. Processes that use the disk could then not be killed, even
	// with SIGKILL.
	syscall.ForkLock.RLock()
	s, err := fuse.NewServer(&device{fuse.NewDefaultRawFileSystem(), d}, d.opt.Dir, &fuse.MountOptions{
		DirectMountStrict: true, FsName: strconv.Itoa(os.Getpid()), Name: fsName, MaxWrite: 1 << 20, MaxBackground: 512,
		DisableXAttrs: true, DisableReadDirPlus: true, ExplicitDataCacheControl: true, Logger: log.New(io.Discard, "", 0),
	})
	cerr := closeOnExec()
	syscall.ForkLock.RUnlock()
	if err != nil {
		return fmt.Errorf("mount disk at %s: %w (hint: root and /dev/fuse are needed)", d.opt.Dir, err)
	}
	go s.Serve()
	d.server = s
	if err := errors.Join(cerr, s.WaitMount()); err != nil {
		return errors.Join(fmt.Errorf("mount disk at %s: %w", d.opt.Dir, err), d.unmount())
	}
	return nil
}

// closeOnExec sets close-on-exec on all FUSE descriptors of this process. The go-fuse library opens
// the descriptors without that flag, and does not expose them.
func closeOnExec() error {
	const dir = "/proc/self/fd"
	entries, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("find descriptors of disks: %w", err)
	}
	for _, e := range entries {
		fd, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		if to, err := os.Readlink(filepath.Join(dir, e.Name())); err == nil && to == fuseDevice {
			unix.CloseOnExec(fd)
		}
	}
	return nil
}

// unmount fails all requests in flight and unmounts the disk.
func (d *Disk) unmount() error {
	d.mu.Lock()
	d.cutting = true
	d.wake()
	d.mu.Unlock()
	// MNT_FORCE makes the kernel abort the requests in flight. The call fails if files are open, so
	// ignore its error; the MNT_DETACH call below unmounts the disk in that case.
	_ = unix.Unmount(d.opt.Dir, unix.MNT_FORCE)
	if err := unix.Unmount(d.opt.Dir, unix.MNT_DETACH); err != nil && !errors.Is(err, unix.EINVAL) {
		return fmt.Errorf("unmount disk at %s: %w", d.opt.Dir, err)
	}
	d.server.Wait()
	return nil
}

// Cut simulates a power cut and restart: unsynced data is lost, faults are cleared, and the disk is
// mounted again. If a random generator is given, a random part of the unsynced data survives. The
// caller must first kill all processes with open files on the disk. Killed processes that are still
// blocked on the disk exit during the call.
func (d *Disk) Cut(chance *rand.Rand) error {
	if err := d.unmount(); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	clear(d.faults)
	d.capacity = 0
	if err := d.tree.cut(chance); err != nil {
		return fmt.Errorf("cut power of disk at %s: %w", d.opt.Dir, err)
	}
	d.frozen = false
	return d.remount()
}

// remount mounts the disk again. The caller must hold the lock, which remount releases while it
// mounts the disk.
func (d *Disk) remount() error {
	d.mu.Unlock()
	defer d.mu.Lock()
	return d.mount()
}

// Close unmounts the disk and deletes its data.
func (d *Disk) Close() error {
	err := d.unmount()
	for _, n := range d.tree.nodes {
		if n.data != nil {
			n.data.drop()
		}
	}
	return errors.Join(err, os.RemoveAll(d.opt.Store))
}

// Possible returns the reason why disks cannot be mounted on this machine, or nil.
func Possible() error {
	f, err := os.OpenFile(fuseDevice, os.O_RDWR, 0)
	if err != nil {
		return fmt.Errorf("open /dev/fuse: %w", err)
	}
	_ = f.Close()
	if os.Geteuid() != 0 {
		return errors.New("mount needs root")
	}
	return nil
}

// removeDead unmounts the disks whose serving process has exited without calling Close. It finds
// them by the process IDs in the mount table. It does not probe the disks themselves, because
// accessing a frozen or stuck disk of a running process would block.
func removeDead() {
	mounts, _ := procfs.GetMounts() // without the list, the disks stay mounted
	for _, m := range mounts {
		if m.FSType != "fuse."+fsName {
			continue
		}
		pid, err := strconv.Atoi(m.Source)
		if err == nil && pid > 0 && errors.Is(unix.Kill(pid, 0), unix.ESRCH) {
			_ = unix.Unmount(m.MountPoint, unix.MNT_DETACH)
		}
	}
}

// fillAttr fills in the attributes of an inode.
func fillAttr(n *inode, a *fuse.Attr) {
	*a = fuse.Attr{Ino: n.id, Mode: n.mode, Nlink: n.links, Blksize: blockSize}
	a.Uid, a.Gid = n.uid, n.gid
	t := n.changed
	a.SetTimes(&t, &t, &t)
	switch {
	case n.data != nil:
		a.Size = uint64(n.data.length())
		a.Blocks = (a.Size + sectorSize - 1) / sectorSize
	case n.dir():
		a.Nlink = 2
	default:
		a.Size = uint64(len(n.link))
	}
}

// cacheTimeout is how long the kernel may cache names and attributes. A long timeout is safe,
// because all changes pass through the kernel.
const cacheTimeout = time.Hour

package powerloss

import (
	"syscall"
	"time"
)

// Fault describes the failure of a part of a disk. The zero Fault is a healthy disk.
type Fault struct {
	// Full prevents files from growing. Allocated space can still be overwritten.
	Full bool
	// ReadOnly makes writes, and changes of directories, fail with EROFS.
	ReadOnly bool
	// Delay is added to every sync.
	Delay time.Duration
	// Stuck blocks syncs and O_DIRECT reads and writes until the fault is cleared.
	Stuck bool
	// Fail makes syncs fail with EIO, without making anything durable.
	Fail bool
}

// Set sets the fault of a top-level directory and its contents. An empty name sets the default
// fault, which applies wherever no directory-specific fault is set.
func (d *Disk) Set(folder string, f Fault) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.faults[folder] = f
	d.wake()
}

// Repair clears all faults, and undoes LeaveSpace.
func (d *Disk) Repair() {
	d.mu.Lock()
	defer d.mu.Unlock()
	clear(d.faults)
	d.capacity = 0
	d.wake()
}

// Freeze blocks all requests until Cut is called. It makes a power cut take effect at a single
// moment: processes cannot change the disk while the caller is killing them.
func (d *Disk) Freeze() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.frozen = true
}

// wake makes all blocked requests recheck their conditions.
func (d *Disk) wake() {
	close(d.changed)
	d.changed = make(chan struct{})
}

func (d *Disk) fault(area string) Fault {
	if f, ok := d.faults[area]; ok {
		return f
	}
	return d.faults[""]
}

// enter waits while the disk is frozen, and then takes the lock. If a power cut occurs, it returns
// an error without holding the lock.
func (d *Disk) enter() syscall.Errno {
	d.mu.Lock()
	for d.frozen && !d.cutting {
		d.waitForChange()
	}
	if d.cutting {
		d.mu.Unlock()
		return syscall.EIO
	}
	return 0
}

// waitForChange releases the lock, waits for the next call of the wake method, and takes the lock
// again.
func (d *Disk) waitForChange() {
	changed := d.changed
	d.waiting++
	d.mu.Unlock()
	<-changed
	d.mu.Lock()
	d.waiting--
}

// awaitDevice blocks while the disk is frozen, or while the part of the disk that holds inode n is
// stuck. It then returns the current Fault of that part. The lock must be held.
func (d *Disk) awaitDevice(n *inode) (Fault, syscall.Errno) {
	for (d.frozen || d.fault(n.area).Stuck) && !d.cutting {
		d.waitForChange()
	}
	if d.cutting {
		return Fault{}, syscall.EIO
	}
	return d.fault(n.area), 0
}

// sync makes an inode durable, subject to the current fault. The lock must be held.
func (d *Disk) sync(n *inode) syscall.Errno {
	f, errno := d.awaitDevice(n)
	if errno != 0 {
		return errno
	}
	if f.Delay > 0 {
		t := time.NewTimer(f.Delay)
		defer t.Stop()
		for late := false; !late && !d.cutting; {
			changed := d.changed
			d.mu.Unlock()
			select {
			case <-t.C:
				late = true
			case <-changed:
			}
			d.mu.Lock()
		}
		if f, errno = d.awaitDevice(n); errno != 0 {
			return errno
		}
	}
	if f.Fail {
		return syscall.EIO
	}
	if n.data != nil {
		n.data.flush()
	}
	d.tree.sync(n)
	return 0
}

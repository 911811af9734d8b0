package powerloss

import "syscall"

// diskSize is the size that a disk reports. Without a fault, all of it is reported as free.
const diskSize = 64 << 30

// LeaveSpace shrinks the disk until the given number of bytes is free. Files then use up that space
// as they grow, and return it when they shrink or are deleted. Repair and Cut undo it.
func (d *Disk) LeaveSpace(bytes int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.capacity = d.used() + bytes
}

// used returns the total size of the files that have a name or are open. The lock must be held.
func (d *Disk) used() (bytes int64) {
	for _, n := range d.tree.nodes {
		if n.data != nil && (n.links > 0 || n.opens > 0) {
			bytes += n.data.length()
		}
	}
	return bytes
}

// free returns the bytes that are available in a top-level directory. The lock must be held.
func (d *Disk) free(area string) int64 {
	switch {
	case d.fault(area).Full:
		return 0
	case d.capacity == 0:
		return diskSize
	}
	return max(0, d.capacity-d.used())
}

// checkSpace returns ENOSPC if a file cannot grow to the given size. The lock must be held.
func (d *Disk) checkSpace(n *inode, size int64) syscall.Errno {
	if free := d.free(n.area); free == 0 || size-n.data.length() > free {
		return syscall.ENOSPC
	}
	return 0
}

package datadir

import (
	"path/filepath"
	"strings"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// SameVolume reports whether two paths are on one file system. It returns true if that is unknown.
func SameVolume(a, b string) bool {
	var x, y unix.Stat_t
	if unix.Stat(a, &x) != nil || unix.Stat(b, &y) != nil || x.Dev == y.Dev {
		return true
	}
	mounts, _ := procfs.GetMounts() // only Linux has mountinfo, and Btrfs
	device := btrfsDevice(mounts, canonical(a))
	return device != "" && device == btrfsDevice(mounts, canonical(b))
}

// canonical returns an absolute path without links, or "".
func canonical(path string) string {
	path, _ = filepath.Abs(path)
	path, _ = filepath.EvalSymlinks(path)
	return path
}

// mountEscapes reverses the escapes of a path in mountinfo, which procfs keeps.
var mountEscapes = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)

// btrfsDevice returns the device number of the Btrfs file system that has a path, or "". Each subvolume has
// its own number in stat(2), but all have the same in mountinfo.
func btrfsDevice(mounts []*procfs.MountInfo, path string) (device string) {
	longest := 0
	for _, m := range mounts {
		prefix := strings.TrimSuffix(mountEscapes.Replace(m.MountPoint), "/") + "/"
		if len(prefix) < longest || !strings.HasPrefix(path+"/", prefix) {
			continue
		}
		longest, device = len(prefix), ""
		if m.FSType == "btrfs" {
			device = m.MajorMinorVer
		}
	}
	return device
}

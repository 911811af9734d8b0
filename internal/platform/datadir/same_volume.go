package datadir

import (
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// SameVolume reports whether two paths are on one file system. It returns true if that is unknown.
func SameVolume(a, b string) bool {
	var x, y unix.Stat_t
	if unix.Stat(a, &x) != nil || unix.Stat(b, &y) != nil || x.Dev == y.Dev {
		return true
	}
	mounts, _ := os.ReadFile("/proc/self/mountinfo") // only Linux has this file, and Btrfs
	device := btrfsDevice(string(mounts), canonical(a))
	return device != "" && device == btrfsDevice(string(mounts), canonical(b))
}

// canonical returns an absolute path without links, or "".
func canonical(path string) string {
	path, _ = filepath.Abs(path)
	path, _ = filepath.EvalSymlinks(path)
	return path
}

// mountEscapes reverses the escapes of a path in mountinfo.
var mountEscapes = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)

// btrfsDevice returns the device number of the Btrfs file system that has a path, or "". Each subvolume has
// its own number in stat(2), but all have the same in mountinfo.
func btrfsDevice(mountinfo, path string) (device string) {
	const deviceField, mountPointField = 2, 4
	longest := 0
	for line := range strings.Lines(mountinfo) {
		fields := strings.Split(line, " ")
		if len(fields) <= mountPointField {
			continue
		}
		prefix := strings.TrimSuffix(mountEscapes.Replace(fields[mountPointField]), "/") + "/"
		if len(prefix) < longest || !strings.HasPrefix(path+"/", prefix) {
			continue
		}
		longest, device = len(prefix), ""
		if strings.Contains(line, " - btrfs ") {
			device = fields[deviceField]
		}
	}
	return device
}

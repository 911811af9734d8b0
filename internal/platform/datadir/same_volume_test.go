package datadir

import (
	"os"
	"testing"
	"testing/fstest"

	"github.com/prometheus/procfs"
)

func TestSubvolumesHaveTheDeviceOfTheirFileSystem(t *testing.T) {
	const mountinfo = `23 61 0:22 / /proc rw - proc proc rw
61 1 0:33 /@/root / rw shared:1 - btrfs /dev/vda2 rw,subvol=/@/root
70 61 0:33 /@/var /var rw shared:2 - btrfs /dev/vda2 rw,subvol=/@/var
71 61 0:40 / /mnt/my\040keys rw - btrfs /dev/vdb rw,subvol=/
72 61 0:41 / /mnt/keys rw - autofs systemd-1 rw
73 72 0:42 / /mnt/keys rw - btrfs /dev/vdc rw,subvol=/
74 70 254:48 / /var/lib/keys rw - ext4 /dev/vdd rw
`
	dir := t.TempDir()
	if err := os.CopyFS(dir, fstest.MapFS{"self/mountinfo": {Data: []byte(mountinfo)}}); err != nil {
		t.Fatal(err)
	}
	proc, err := procfs.NewFS(dir)
	if err != nil {
		t.Fatal(err)
	}
	mounts, err := proc.GetMounts()
	if err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]string{
		"/": "0:33", "/var/lib/phxsql": "0:33", "/mnt/keys2": "0:33", "/mnt/my keys/a": "0:40", "/mnt/keys": "0:42", "/var/lib/keys/a": "", "/proc": "",
	} {
		if got := btrfsDevice(mounts, path); got != want {
			t.Errorf("%s: got %q, want %q", path, got, want)
		}
	}
}

package host

import (
	"path/filepath"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/config"
)

func TestNewHostNeedsVolumeForKeysOrAcceptance(t *testing.T) {
	dir := t.TempDir()
	unmounted, mounted := filepath.Join(dir, "mnt", "keys"), "/proc/version" // the latter is on another file system
	for _, tt := range []struct {
		needs    Needs
		settings config.Encryption
		faults   int
	}{
		{Needs{Node: &Setup{}}, config.Encryption{KeyDir: unmounted}, 1},
		{Needs{Node: &Setup{}}, config.Encryption{KeyDir: mounted}, 0},
		{Needs{Node: &Setup{}}, config.Encryption{KeyDir: unmounted, AcceptSharedVolume: true}, 0},
		{Needs{Node: &Setup{}, SharedVolume: true}, config.Encryption{KeyDir: unmounted}, 0},
		{Needs{}, config.Encryption{KeyDir: unmounted}, 0},
	} {
		c := config.Default()
		c.Node.DataDir, c.Encryption = filepath.Join(dir, "data"), tt.settings
		var v Verdict
		v.checkKeyVolume(&trial{Needs: tt.needs}, &c)
		if len(v.Faults) != tt.faults {
			t.Errorf("%+v: the faults are %q", tt, v.Faults)
		}
	}
}

func TestNewHostRefusesKeysInMemory(t *testing.T) {
	const inMemory, elsewhere = "/dev/shm/missing", "/proc/missing"
	for _, tt := range []struct {
		needs  Needs
		data   string
		faults int
	}{
		{Needs{Node: &Setup{}}, elsewhere, 1},
		{Needs{Node: &Setup{}}, inMemory, 0}, // a reboot erases the data too
		{Needs{}, elsewhere, 0},              // a running member must remain manageable
	} {
		c := config.Default()
		c.Node.DataDir = filepath.Join(tt.data, "data")
		c.Encryption = config.Encryption{KeyDir: filepath.Join(inMemory, "keys"), AcceptSharedVolume: true}
		var v Verdict
		v.checkKeyVolume(&trial{Needs: tt.needs}, &c)
		if len(v.Faults) != tt.faults {
			t.Errorf("%+v: the faults are %q", tt, v.Faults)
		}
		if warnings := c.KeyVolumeWarnings(); (len(warnings) == 1) != (tt.data == elsewhere) {
			t.Errorf("%+v: the warnings are %v", tt, warnings)
		}
	}
}

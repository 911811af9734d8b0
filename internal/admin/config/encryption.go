package config

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/platform/datadir"
)

// KeyDirKey is the key that turns on encryption at rest.
const KeyDirKey = "encryption.key_dir"

// AcceptSharedVolumeKey is the key of Encryption.AcceptSharedVolume.
const AcceptSharedVolumeKey = "encryption.accept_shared_volume"

// SharedVolumeHint is the remedy for the finding of Config.SharedKeyVolume.
const SharedVolumeHint = "mount another volume there, or accept the risk by setting " + AcceptSharedVolumeKey + " to true"

// VolatileVolumeHint is the remedy for the finding of Config.VolatileKeyVolume.
const VolatileVolumeHint = "mount a disk there instead of a tmpfs"

const keyDirHint = "use a separate directory, on another volume than the data"

// Encryption configures encryption at rest.
type Encryption struct {
	// KeyDir holds the node's keys and MySQL's keyring. If it is empty, the node encrypts nothing.
	KeyDir string `toml:"key_dir"`
	// AcceptSharedVolume lets the node count as encrypted although KeyDir is on a volume with its data.
	AcceptSharedVolume bool `toml:"accept_shared_volume" scope:"cluster"`
}

// On reports whether the node encrypts its data.
func (e Encryption) On() bool { return e.KeyDir != "" }

func (c *Config) checkKeyDir(k *checker) {
	if !c.Encryption.On() {
		return
	}
	dir := c.Encryption.KeyDir
	k.add(!strings.ContainsAny(dir, "\"'\\\n\r"), KeyDirKey, fmt.Sprintf("is %q, must not contain quotes, backslashes or line breaks", dir), "")
	why := c.keysBesideData(filepath.Clean)
	k.add(why == "", KeyDirKey, why, keyDirHint)
}

// keyDirFault returns the reason why the key directory cannot be used on this machine, if any.
func (c *Config) keyDirFault() (why, hint string) {
	if !c.Encryption.On() {
		return "", ""
	}
	if why := c.keysBesideData(Resolved); why != "" {
		return why, keyDirHint
	}
	if used, _ := datadir.ReadEncryption(c.Node.DataDir); used != nil { // a node that has its keys only needs to read them; see CheckStart
		return "", ""
	}
	return dataDirFault(c.Encryption.KeyDir)
}

// keysBesideData says why a copy of one directory would contain both keys and data, or returns "".
func (c *Config) keysBesideData(canonical func(path string) string) string {
	contains := func(outer, inner string) bool {
		path, err := filepath.Rel(canonical(outer), canonical(inner))
		return err == nil && filepath.IsLocal(path)
	}
	keys := c.Encryption.KeyDir
	for _, data := range c.dataDirs() {
		switch {
		case contains(data.dir, keys):
			return keys + " is within " + data.key
		case contains(keys, data.dir):
			return keys + " contains " + data.key
		}
	}
	return ""
}

// namedDir is a directory, and the key that sets it.
type namedDir struct{ key, dir string }

// dataDirs returns the directories in which the node stores data.
func (c *Config) dataDirs() []namedDir {
	all := []namedDir{{"node.data_dir", c.Node.DataDir}, {"node.log_dir", c.Node.LogDir}, {"backup.staging_dir", c.Backup.StagingDir}}
	return slices.DeleteFunc(all, func(d namedDir) bool { return d.dir == "" })
}

// SharedKeyVolume says which data a copy of the key directory's volume would also contain, or returns "". It examines this
// machine, on which the directories need not exist yet.
func (c *Config) SharedKeyVolume() string {
	if !c.Encryption.On() {
		return ""
	}
	keys := datadir.ExistingPart(c.Encryption.KeyDir)
	server := namedDir{"MySQL's data", filepath.Dir(c.SocketPath())} // it can be a mount point or a link
	for _, data := range append(c.dataDirs(), server) {
		if datadir.SameVolume(keys, datadir.ExistingPart(data.dir)) {
			return "the key directory " + c.Encryption.KeyDir + " is on the same volume as " + data.key
		}
	}
	return ""
}

// VolatileKeyVolume says that a reboot would erase the keys but not the data, or returns "". The directories need not exist yet.
func (c *Config) VolatileKeyVolume() string {
	inMemory := func(dir string) bool { return datadir.InMemory(datadir.ExistingPart(dir)) }
	if !c.Encryption.On() || !inMemory(c.Encryption.KeyDir) || inMemory(c.Node.DataDir) {
		return ""
	}
	return "the key directory " + c.Encryption.KeyDir + " is in memory, so the data would be unreadable after a reboot"
}

// KeyVolumeWarnings returns the risks of the key directory's volume. They do not prevent the node from starting.
func (c *Config) KeyVolumeWarnings() (warnings []Fault) {
	if why := c.SharedKeyVolume(); why != "" && !c.Encryption.AcceptSharedVolume {
		warnings = append(warnings, Fault{Reason: why, Hint: SharedVolumeHint})
	}
	if why := c.VolatileKeyVolume(); why != "" {
		warnings = append(warnings, Fault{Reason: why, Hint: VolatileVolumeHint})
	}
	return warnings
}

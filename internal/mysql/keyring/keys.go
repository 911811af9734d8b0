// Package keyring manages the data file of MySQL's component_keyring_file, and reads the binary logs that
// its keys encrypt. Package mysqld makes the server load the component.
//
// Invariants:
//   - mysqld never accesses the key directory. It has a working copy of the keyring in memory.
//   - A key is durable before mysqld can use it, and the file is only replaced atomically; see Ring.Guard.
//   - While the key directory takes no writes, changes are stored beside the data, encrypted with one of its keys.
//   - A record beside the data lists the InnoDB keys that the data may need. A keyring that lacks one is refused.
package keyring

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
)

// Key is an element of a keyring file, in MySQL's encoding.
type Key struct {
	User      string            `json:"user"`
	Name      string            `json:"data_id"`
	Type      string            `json:"data_type"`
	Hex       string            `json:"data"`
	Extension []json.RawMessage `json:"extension"`
}

// fingerprint identifies the key's value without revealing it.
func (k Key) fingerprint() string {
	sum := sha256.Sum256([]byte(strings.ToUpper(k.Hex)))
	return hex.EncodeToString(sum[:8])
}

// isMaster distinguishes the server's master keys from the shorter elements, in which MySQL records the steps of a rotation.
func (k Key) isMaster() bool { return k.User == "" && len(k.Hex) == hex.EncodedLen(keySize) }

// Keys is the content of a keyring.
type Keys []Key

// document is the layout of a keyring file.
type document struct {
	Version  string `json:"version"`
	Elements Keys   `json:"elements"`
}

const (
	formatVersion = "1.0"
	innoDBPrefix  = "INNODBKey-"
)

// ErrMalformed means that a file is not a complete keyring.
var ErrMalformed = errors.New("it is not a keyring of version " + formatVersion)

// ReadFile reads a keyring file. Its errors never quote the content.
func ReadFile(path string) (Keys, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return decode(path, text)
}

func decode(path string, text []byte) (Keys, error) {
	var d document
	if json.Unmarshal(text, &d) != nil || d.Version != formatVersion {
		return nil, fmt.Errorf("read %s: %w", path, ErrMalformed)
	}
	return d.Elements, nil
}

func (ks Keys) encode() ([]byte, error) {
	return json.Marshal(document{formatVersion, append(Keys{}, ks...)}) // MySQL rejects null
}

// find returns one of the server's own keys, which have no user.
func (ks Keys) find(name string) (Key, bool) {
	at := slices.IndexFunc(ks, func(k Key) bool { return k.User == "" && k.Name == name })
	if at < 0 {
		return Key{}, false
	}
	return ks[at], true
}

// InnoDB returns InnoDB's master keys. MySQL never removes one, and a copy of the data needs no other keys.
func (ks Keys) InnoDB() Keys {
	return slices.DeleteFunc(slices.Clone(ks), func(k Key) bool { return k.User != "" || !strings.HasPrefix(k.Name, innoDBPrefix) })
}

// with adds the InnoDB keys of another keyring.
func (ks Keys) with(other Keys) (Keys, error) {
	for _, k := range other.InnoDB() {
		switch known, found := ks.find(k.Name); {
		case !found:
			ks = append(ks, k)
		case known.fingerprint() != k.fingerprint():
			return nil, fmt.Errorf("add the key %s: the keyring has another key of that name", k.Name)
		}
	}
	return ks, nil
}

// withMissing adds the master keys of an older or newer version of the keyring. It omits the other elements,
// because a mixture of two versions of those would be invalid.
func (ks Keys) withMissing(other Keys) Keys {
	all := slices.Clone(ks)
	for _, k := range other {
		if _, found := ks.find(k.Name); !found && k.isMaster() {
			all = append(all, k)
		}
	}
	return all
}

// fingerprints identifies keys by name.
type fingerprints map[string]string

// fingerprints returns those of the InnoDB keys.
func (ks Keys) fingerprints() fingerprints {
	all := fingerprints{}
	for _, k := range ks.InnoDB() {
		all[k.Name] = k.fingerprint()
	}
	return all
}

func (f fingerprints) innoDB() fingerprints {
	part := maps.Clone(f)
	maps.DeleteFunc(part, func(name, _ string) bool { return !strings.HasPrefix(name, innoDBPrefix) })
	return part
}

func (f fingerprints) has(k Key) bool { return f[k.Name] == k.fingerprint() }

// check returns an error unless the keys, which are those of the given file, include all of f.
func (f fingerprints) check(path string, keys Keys) error {
	present := keys.fingerprints()
	for _, name := range slices.Sorted(maps.Keys(f)) {
		switch value, found := present[name]; {
		case !found:
			return fmt.Errorf("%s lacks the key %s, so it is outdated or belongs to another node", path, name)
		case value != f[name]:
			return fmt.Errorf("%s has a wrong value for the key %s", path, name)
		}
	}
	return nil
}

// beginsRotation reports whether a change of the keyring is the first of an ALTER INSTANCE ROTATE. For the binary
// log, MySQL first records the number of the old key.
func beginsRotation(before, after Keys) bool {
	if len(after.InnoDB()) > len(before.InnoDB()) {
		return true
	}
	return slices.ContainsFunc(after, func(k Key) bool {
		if !strings.HasPrefix(k.Name, "MySQLReplicationKey_") || !strings.HasSuffix(k.Name, "_old") {
			return false
		}
		_, found := before.find(k.Name)
		return !found
	})
}

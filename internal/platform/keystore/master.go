package keystore

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/textfile"
)

// FilePattern matches the names of the master keys in a key directory. A name has the key's ID, so a new data
// directory never overwrites the key of an earlier one.
const FilePattern = "phxsql-*.key"

func masterPath(keyDir, id string) string {
	return filepath.Join(keyDir, filepath.Base(strings.Replace(FilePattern, "*", id, 1)))
}

// makeKeyDir does not create the parent, whose absence suggests a volume that is not mounted.
func makeKeyDir(dir string) error {
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return hint.Add(fmt.Errorf("create the key directory: %w", err), "create encryption.key_dir for the user that runs the node")
	}
	// A parent that the node cannot read is not one in which it has created the directory.
	if err := datadir.Sync(filepath.Dir(dir)); err != nil && !errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("create the key directory: %w", err)
	}
	return nil
}

func writeMaster(keyDir string, k key) error {
	text := fmt.Appendf(nil, "%x\n", k.secret)
	if err := datadir.WriteFileWithMode(masterPath(keyDir, k.name()), text, 0o600, datadir.DefaultGroup); err != nil {
		return hint.Add(fmt.Errorf("store a master key: %w", err), "encryption.key_dir must have free space, and be writable for the user that runs the node")
	}
	return nil
}

func readMaster(dataDir string, e datadir.Encryption) (key, error) {
	path := masterPath(e.KeyDir, e.Master)
	text, err := textfile.Read(path)
	if err == nil {
		secret, _ := hex.DecodeString(strings.TrimSpace(text)) // the ID reveals any error
		if len(secret) == keySize && newKey(secret).name() == e.Master {
			return newKey(secret), nil
		}
		err = fmt.Errorf("%s does not contain the right key", path)
	}
	// The cause is not wrapped: a caller must not mistake a missing key for a missing data file.
	return key{}, hint.Add(fmt.Errorf("decrypt %s: %w: %s", dataDir, ErrKey, err.Error()),
		"the data is intact; mount this node's encryption.key_dir, or restore it from a copy made after "+e.Since.Format(time.RFC3339)+
			". If the key is lost, replace this node")
}

func (l keyList) wrap(master key) string {
	var secrets []byte
	for _, k := range l {
		secrets = append(secrets, k.secret[:]...)
	}
	return string(master.seal(nil, secrets))
}

func unwrap(master key, wrapped string) (l keyList, err error) {
	secrets, err := keyList{master}.open([]byte(wrapped))
	if err != nil || len(secrets) == 0 || len(secrets)%keySize != 0 {
		return nil, datadir.ErrCorrupt
	}
	for secret := range slices.Chunk(secrets, keySize) {
		l = append(l, newKey(secret))
	}
	return l, nil
}

package keyring

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io/fs"

	"github.com/phxsql/phxsql/internal/platform/datadir"
)

// sealedKeys is the content of the pending file, which is as unreadable without the key directory as the data beside it.
type sealedKeys struct {
	// Key names an InnoDB key in the key directory, from which HKDF-SHA-256 derives a key for AES-256-GCM.
	Key string `json:"key"`
	// Keyring is a nonce of 12 bytes, the ciphertext of a keyring file, and its tag.
	Keyring []byte `json:"keyring"`
}

// pendingPurpose is the purpose of the key that encrypts the pending file; see Keys.Sealer.
const pendingPurpose = "phxsql pending keyring"

// Sealer returns AES-256-GCM with random nonces. Its key is derived with HKDF-SHA-256 from the master
// key of the given name, and differs for each purpose.
func (ks Keys) Sealer(name, purpose string) (cipher.AEAD, error) {
	k, found := ks.find(name)
	if !found {
		return nil, fmt.Errorf("the keyring lacks the key %q", name)
	}
	return k.sealer(purpose)
}

func (k Key) sealer(purpose string) (cipher.AEAD, error) {
	secret, err := hex.DecodeString(k.Hex)
	if err != nil {
		return nil, fmt.Errorf("the key %s is not hexadecimal", k.Name)
	}
	derived, err := hkdf.Key(sha256.New, secret, nil, purpose, keySize)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(derived)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

func writePending(path string, keys Keys, with Key) error {
	text, err := keys.encode()
	if err != nil {
		return err
	}
	sealer, err := with.sealer(pendingPurpose)
	if err != nil {
		return err
	}
	return datadir.Save(path, sealedKeys{Key: with.Name, Keyring: sealer.Seal(nil, nil, text, nil)})
}

// readPending also returns the key, one of those stored, with which the file is encrypted.
func readPending(path string, stored Keys) (keys Keys, with Key, err error) {
	sealed, found, err := datadir.Load[sealedKeys](path)
	if err != nil {
		return nil, with, err
	}
	if !found {
		return nil, with, fs.ErrNotExist
	}
	if with, found = stored.find(sealed.Key); !found {
		return nil, with, fmt.Errorf("decrypt %s: the keyring lacks the key %s, so it is outdated or belongs to another node", path, sealed.Key)
	}
	sealer, err := with.sealer(pendingPurpose)
	if err != nil {
		return nil, with, err
	}
	text, err := sealer.Open(nil, nil, sealed.Keyring, nil)
	if err != nil {
		return nil, with, fmt.Errorf("decrypt %s with the key %s: %w", path, with.Name, err)
	}
	keys, err = decode(path, text)
	return keys, with, err
}

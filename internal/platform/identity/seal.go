package identity

import (
	"crypto/aes"
	"crypto/cipher"
	"errors"
	"fmt"
)

// Seal encrypts data so that only holders of the secret can read it. The label names the purpose.
func (s *Secret) Seal(label string, plain []byte) ([]byte, error) {
	a, err := s.sealer(label)
	if err != nil {
		return nil, err
	}
	return a.Seal(nil, nil, plain, nil), nil
}

// Open decrypts the output of Seal. It tries this secret and, during a rotation, the second secret.
func (s *Secret) Open(label string, sealed []byte) ([]byte, error) {
	plain, err := s.open(label, sealed)
	if other := s.Second(); err != nil && other != nil {
		if old, second := other.open(label, sealed); second == nil {
			return old, nil
		}
	}
	return plain, err
}

// Outdated reports whether data from Seal cannot be decrypted with the primary secret. During a
// rotation of the cluster secret, Open may still decrypt such data with the second secret. Unless
// the data is sealed again, it becomes unreadable when the rotation ends.
func (s *Secret) Outdated(label string, sealed []byte) bool {
	_, err := s.open(label, sealed)
	return err != nil
}

func (s *Secret) open(label string, sealed []byte) ([]byte, error) {
	a, err := s.sealer(label)
	if err != nil {
		return nil, err
	}
	plain, err := a.Open(nil, nil, sealed, nil)
	if err != nil {
		return nil, errors.New("open " + label + ": damaged, or encrypted with another cluster's secret")
	}
	return plain, nil
}

func (s *Secret) sealer(label string) (cipher.AEAD, error) {
	block, err := aes.NewCipher(s.Derive("sealed file: " + label))
	if err != nil {
		return nil, fmt.Errorf("seal %s: %w", label, err)
	}
	return cipher.NewGCMWithRandomNonce(block) // the nonce precedes the ciphertext
}

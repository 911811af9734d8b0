package datadir

import (
	"time"
)

// Encryption records that a data directory is encrypted, and with which keys; see package keystore.
type Encryption struct {
	KeyDir string    `json:"key_dir"`    // where the master key was at the node's last start
	Master string    `json:"master_key"` // the ID of the master key
	Since  time.Time `json:"since"`      // when the master key was created
	// DataKeys holds all data keys, oldest first, encrypted with the master key.
	DataKeys string `json:"data_keys"`
	// Owner identifies the data directory that has created the master key. It differs from that of a copy.
	Owner string `json:"owner,omitempty"`
	// Retired is the ID of the previous master key, until that key has been deleted.
	Retired string `json:"retired_key,omitempty"`
}

// ReadEncryption returns nil unless a data directory is encrypted.
func ReadEncryption(dir string) (*Encryption, error) {
	f, err := readNodeFile(dir)
	return f.Encryption, err
}

// WriteEncryption durably replaces the record of a directory that a node has claimed.
func WriteEncryption(dir string, e Encryption) error {
	return updateNodeFile(dir, func(f *nodeFile) { f.Encryption = &e })
}

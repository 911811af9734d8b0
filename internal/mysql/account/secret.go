package account

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/phxsql/phxsql/internal/platform/datadir"
)

// secretSize is the number of random bytes in a password. In hex, these bytes take 32 characters,
// which is the maximum length of a replication password.
const secretSize = 16

// loadSecret reads the password of the agent account from a file. If the file does not exist, it
// generates a new password. Losing the file is harmless, because the server's next start assigns
// the new password to the account.
func loadSecret(path string) (string, error) {
	b, err := os.ReadFile(path)
	if s := strings.TrimSpace(string(b)); err == nil && len(s) == 2*secretSize && isHex(s) {
		return s, nil
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return "", fmt.Errorf("read the agent's secret: %w", err)
	}
	var raw [secretSize]byte
	_, _ = rand.Read(raw[:]) // never fails
	s := hex.EncodeToString(raw[:])
	if err := writeSecret(path, s+"\n"); err != nil {
		return "", fmt.Errorf("write the agent's secret: %w", err)
	}
	return s, nil
}

func isHex(s string) bool {
	_, err := hex.DecodeString(s)
	return err == nil
}

// writeSecret replaces a file that only its owner may read.
func writeSecret(path, text string) error {
	return datadir.ReplaceThrough(path+datadir.TempSuffix, path, 0o600, datadir.Content([]byte(text)))
}

// copySecret derives the password of CopyUser from the agent's password.
func copySecret(agent string) string {
	sum := sha256.Sum256([]byte("copy " + agent))
	return hex.EncodeToString(sum[:secretSize])
}

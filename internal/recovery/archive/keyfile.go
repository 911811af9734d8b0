package archive

import (
	"fmt"
	"strings"

	"github.com/phxsql/phxsql/internal/platform/textfile"
)

// ReadKeys reads the key file that decrypts backups. An empty path means that the backups are not
// encrypted.
func ReadKeys(path string) (Keys, error) {
	if path == "" {
		return Keys{}, nil
	}
	text, err := textfile.Read(path)
	if err != nil {
		return Keys{}, fmt.Errorf("read the key: %w", err)
	}
	var lines []byte
	for line := range strings.Lines(text) {
		lines = append(lines, textfile.Trim(line)+"\n"...)
	}
	return ParseKeys(lines)
}

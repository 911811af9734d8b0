package mysqld

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
)

// placeTemporaryFiles makes a server keep its temporary files on the data volume, unless the option tmpdir is
// set. The system's temporary directory is often small, or is in memory.
func (c Config) placeTemporaryFiles(cmd *exec.Cmd) error {
	dir := c.path(tempName)
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return fmt.Errorf("create the directory for temporary files: %w", err)
	}
	if !strings.Contains(dir, ":") { // mysqld would read the path as a list
		cmd.Env = append(cmd.Environ(), "TMPDIR="+dir)
	}
	return nil
}

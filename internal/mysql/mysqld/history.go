package mysqld

import (
	"fmt"
	"path/filepath"

	"github.com/phxsql/phxsql/internal/platform/datadir"
)

// OpenedBy reads MySQL's upgrade history in the data directory dir, and returns the newest MySQL
// version that has opened the data. It returns "" if there is no history.
func OpenedBy(dir string) (string, error) {
	type history struct {
		Upgrades []struct {
			Version string `json:"version"`
		} `json:"upgrade_history"`
	}
	h, _, err := datadir.Load[history](filepath.Join(dir, dataName, "mysql_upgrade_history"))
	if err != nil {
		return "", fmt.Errorf("read the version that last opened the data: %w", err)
	}
	if len(h.Upgrades) == 0 {
		return "", nil
	}
	return h.Upgrades[len(h.Upgrades)-1].Version, nil
}

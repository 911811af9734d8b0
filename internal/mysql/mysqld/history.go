package mysqld

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
)

// OpenedBy returns the version of the newest server that has opened the data in dir, according to
// MySQL's upgrade history. It returns "" if there is no history.
func OpenedBy(dir string) (string, error) {
	b, err := os.ReadFile(filepath.Join(dir, dataName, "mysql_upgrade_history"))
	if os.IsNotExist(err) {
		return "", nil
	}
	var h struct {
		Upgrades []struct {
			Version string `json:"version"`
		} `json:"upgrade_history"`
	}
	if err == nil {
		err = json.Unmarshal(b, &h)
	}
	if err != nil {
		return "", fmt.Errorf("read the version that last opened the data: %w", err)
	}
	if len(h.Upgrades) == 0 {
		return "", nil
	}
	return h.Upgrades[len(h.Upgrades)-1].Version, nil
}

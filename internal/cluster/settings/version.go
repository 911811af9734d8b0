package settings

import (
	"maps"
	"slices"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/release"
)

// Since names the release that has added a cluster-wide key, if the previous release lacks the key.
var Since = map[string]release.Number{}

// checkVersion refuses a change of a key that a member's release would ignore.
func (sh *Shared) checkVersion(req api.SettingsRequest) error {
	for _, key := range slices.Sorted(maps.Keys(req.Set)) {
		if err := sh.o.Peers.Require(Since[key], key); err != nil {
			return err
		}
	}
	return nil
}

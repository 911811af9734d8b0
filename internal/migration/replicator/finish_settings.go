package replicator

import (
	"context"
	"hash/crc32"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/migration/importer"
)

// Before the copy, the import reports how the settings of the source and of the cluster differ. The
// cut-over reports only new differences, which result from later changes on the source.

// settingSums returns a checksum of each setting's value. Checksums are stored instead of the
// values, because a value such as init_connect can be long.
func settingSums(settings map[string]string) map[string]uint32 {
	sums := map[string]uint32{}
	for name, value := range settings {
		sums[name] = crc32.ChecksumIEEE([]byte(value))
	}
	return sums
}

// checkSettings finds the settings that have changed on the source during the import; see
// judgeSettings.
func (c *cutover) checkSettings(ctx context.Context, st State, accept []string) ([]api.Problem, error) {
	var changed []string
	err := c.mirror.withNewConn(ctx, st, func(ctx context.Context, s *mirrorSessions) error {
		theirs, err := importer.Settings(ctx, s.source)
		if err != nil {
			return err
		}
		ours, err := importer.Settings(ctx, s.local)
		changed = changedSettings(st.Settings, theirs, ours)
		return err
	})
	if err != nil {
		return nil, err
	}
	return judgeSettings(changed, accept)
}

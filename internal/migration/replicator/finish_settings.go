package replicator

import (
	"context"
	"hash/crc32"
	"slices"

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

// checkSettings finds the settings that have changed on the source during the import, and that now
// differ from the cluster's settings. It returns a notice that lists them. If the time zone is
// among them, it refuses the cut-over, unless the operator has accepted that difference.
func (c *cutover) checkSettings(ctx context.Context, st State, accept []string) ([]api.Problem, error) {
	var changed []string
	err := c.mirror.withNewConn(ctx, st, func(ctx context.Context, s *mirrorSessions) error {
		theirs, err := importer.Settings(ctx, s.source)
		if err != nil {
			return err
		}
		ours, err := importer.Settings(ctx, s.local)
		for name, sum := range settingSums(theirs) {
			before, recorded := st.Settings[name]
			if value, known := ours[name]; recorded && known && sum != before && value != theirs[name] {
				changed = append(changed, name)
			}
		}
		return err
	})
	const zone = importer.TimeZoneSetting
	slices.Sort(changed)
	switch {
	case err != nil || len(changed) == 0:
		return nil, err
	case slices.Contains(changed, zone) && !slices.Contains(accept, zone):
		return nil, api.Refused(zone,
			"the source's time zone has changed during the import, so NOW() and TIMESTAMP columns would show different times in the cluster",
			"phxsql config set mysqld.default_time_zone=ZONE; or cut over anyway: 'phxsql import finish --accept "+zone+"'")
	}
	return []api.Problem{notice("settings_changed", "settings that have changed on the source during the import, and differ in the cluster", changed,
		"if applications depend on them: phxsql config set mysqld.NAME VALUE")}, nil
}

package replicator

import (
	"context"
	"hash/crc32"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/migration/importer"
)

// Before the copy, the import reports how the settings of the source and of the cluster differ. The
// cut-over refuses while a decisive setting differs; see importer.IsDecisive. Of the other
// settings, it reports only new differences, which result from later changes on the source.

// settingSums returns a checksum of each setting's value. Checksums are stored instead of the
// values, because a value such as init_connect can be long.
func settingSums(settings map[string]string) map[string]uint32 {
	sums := map[string]uint32{}
	for name, value := range settings {
		sums[name] = crc32.ChecksumIEEE([]byte(value))
	}
	return sums
}

// checkSettings compares the settings of the source and of the cluster; see judgeOptions and
// judgeSettings.
func (c *cutover) checkSettings(ctx context.Context, st State, accept []string) ([]api.Problem, error) {
	var theirs, ours map[string]string
	err := c.mirror.withNewConn(ctx, st, func(ctx context.Context, s *mirrorSessions) (err error) {
		if theirs, err = importer.Settings(ctx, s.source); err != nil {
			return err
		}
		if ours, err = importer.Settings(ctx, s.local); err != nil {
			return err
		}
		required := theirs[importer.SecureTransport] == "on"
		if s.cluster {
			required, err = st.login("").PortRequiresTLS(ctx)
		}
		delete(theirs, importer.SecureTransport) // a cluster may be stricter than its source
		if required && !c.o.RequiresTLS() {
			theirs[importer.SecureTransport] = "on"
		}
		return err
	})
	if err == nil {
		err = judgeOptions(theirs, ours, accept)
	}
	if err != nil {
		return nil, err
	}
	return judgeSettings(changedSettings(st.Settings, theirs, ours), accept)
}

package rolling

import (
	"context"
	"fmt"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/peers"
)

// checkRemoved returns an error if the cluster uses something that this release of PhxSQL has removed and
// cannot ignore. Each member checks that before its own restart too, but others may have been upgraded by then.
func checkRemoved(ctx context.Context, c *api.Client) error {
	if _, err := api.ListOperations.Call(ctx, c); err != nil {
		return peers.ExplainSkippedRelease(err)
	}
	st, err := c.Status(ctx)
	if err != nil {
		return err
	}
	settings, err := api.GetSettings.Call(ctx, c)
	if err != nil {
		return err
	}
	faults := append(RemovedSettings(settings.Settings), peers.PassthroughMembers(st.Members)...)
	faults = append(faults, peers.IgnoredHosts(st)...)
	readers, err := checkReaders(ctx, c, st)
	if err != nil {
		return err
	}
	faults = append(faults, readers...)
	imports, err := ImportWithoutTLS(ctx, c)
	if err != nil {
		return err
	}
	faults = append(faults, imports...)
	if len(faults) > 0 {
		return fmt.Errorf("no member was restarted: %w", faults)
	}
	return nil
}

// RemovedSettings returns a fault for each cluster-wide value with which a node would refuse clients.
func RemovedSettings(settings []api.Setting) config.Faults {
	values := map[string]string{}
	for _, s := range settings {
		if s.From == "cluster" {
			values[s.Key] = s.Value
		}
	}
	return config.RemovedOptions(config.SharedOptions(values), config.EditOfCluster)
}

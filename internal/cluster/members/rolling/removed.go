package rolling

import (
	"context"
	"fmt"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
)

// CheckRemoved returns an error if the cluster uses something that this release of PhxSQL has removed and
// cannot ignore. Each member checks that before its own restart too, but others may have been upgraded by then.
func CheckRemoved(ctx context.Context, c *api.Client) error {
	st, err := c.Status(ctx)
	if err != nil {
		return err
	}
	settings, err := api.GetSettings.Call(ctx, c)
	if err != nil {
		return err
	}
	faults := append(RemovedSettings(settings.Settings), PassthroughMembers(st.Members)...)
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

// PassthroughMembers returns a fault for each member of release 1.4 that runs with TLS passthrough, even if its
// file has been corrected since. No TLS session can be forwarded between such a member and an upgraded one.
func PassthroughMembers(members []api.MemberStatus) (faults config.Faults) {
	for _, m := range members {
		for _, notice := range m.Notices {
			if notice.Name != "tls_passthrough" {
				continue
			}
			key, _, _ := strings.Cut(notice.Reason, " ")
			faults = append(faults, config.Fault{
				Key: m.DisplayName(), Reason: "it runs with TLS passthrough, which was removed, because of " + key,
				Hint: "delete " + key + " from its file or environment, and restart it with PhxSQL 1.4; 'phxsql config check' there names the replacement",
			})
		}
	}
	return faults
}

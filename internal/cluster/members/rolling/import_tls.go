package rolling

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/platform/release"
)

// ImportWithoutTLS returns a fault if the cluster has an import of release 1.4 from a source without
// TLS, which this release would stop. Release 1.4 does not report an import's TLS mode, so the fault
// also names an import that was started with --tls false.
func ImportWithoutTLS(ctx context.Context, c *api.Client) (config.Faults, error) {
	status, err := c.Status(ctx)
	if err != nil || status.ClusterVersion >= release.V5 || !slices.ContainsFunc(status.Members, func(m api.MemberStatus) bool { return m.Follow != nil }) {
		return nil, err
	}
	st, err := api.GetFollowStatus.Call(ctx, c)
	if err != nil || st.State == api.FollowNone {
		return nil, err
	}
	if s := st.Security; s != nil && *s != (api.SourceTLS{}) { // an upgraded member knows that the default does not apply, or already works
		return nil, nil
	}
	// The leader tests for TLS before it verifies the certificate or logs in, so no account is needed.
	tested, err := api.CheckFollow.Call(ctx, c, api.FollowCheck{Addrs: []string{st.Source}, User: "phxsql-tls-check", TLS: "true", By: c.By})
	if err != nil {
		return nil, fmt.Errorf("check whether the source %s has TLS: %w", st.Source, err)
	}
	if tested.Problem == nil || !strings.Contains(tested.Problem.Reason, "does not support TLS") {
		return nil, nil
	}
	return config.Faults{{
		Key: "the import from " + st.Source, Reason: "the source has no TLS, which is now required",
		Hint: "enable TLS on the source, or finish the import first; or run 'phxsql import abort', and after the upgrade the same import with --tls false",
	}}, nil
}

package rolling

import (
	"context"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
)

// importWithoutTLS returns a fault if release 1.4 replicates from a source without TLS, which this
// release would refuse. Release 1.4 does not report an import's TLS mode, so the fault also names an
// import that was started with --tls false.
func importWithoutTLS(ctx context.Context, c *api.Client, members []api.MemberStatus) config.Faults {
	source := ""
	for _, m := range members {
		if m.Follow != nil && m.Follow.State != api.FollowNone {
			source = m.Follow.Source
		}
	}
	if source == "" {
		return nil
	}
	unchecked := func(err error) config.Faults {
		return config.Faults{{Key: "the import from " + source, Reason: "its use of TLS cannot be checked: " + err.Error(),
			Hint: "repeat the command with the role admin, while the cluster has a leader"}}
	}
	st, err := api.GetFollowStatus.Call(ctx, c)
	if err != nil {
		return unchecked(err)
	}
	if s := st.Security; s != nil && *s != (api.SourceTLS{}) { // an upgraded member knows that the default does not apply, or already works
		return nil
	}
	// The leader tests for TLS before it verifies the certificate or logs in, so no account is needed.
	tested, err := api.CheckFollow.Call(ctx, c, api.FollowCheck{Addrs: []string{source}, User: "phxsql-tls-check", TLS: "true", By: c.By})
	if err != nil {
		return unchecked(err)
	}
	if tested.Problem == nil || !strings.Contains(tested.Problem.Reason, "does not support TLS") {
		return nil
	}
	return config.Faults{{Key: "the import from " + source, Reason: "the source has no TLS, which is now required",
		Hint: "enable TLS on the source, or finish the import first; or run 'phxsql import abort', and after the upgrade the same import with --tls false"}}
}

package agent

import (
	"errors"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/platform/problem"
)

func TestUnenforcedHostsAreReportedUnlessAccepted(t *testing.T) {
	for _, c := range []struct {
		state      hostState
		name, says string
	}{
		{hostState{passes: true, policy: config.HostsEnforce}, "", ""},
		{hostState{passes: true, policy: config.HostsEnforce, fault: errors.ErrUnsupported}, problem.AccountHosts, "only accounts"},
		{hostState{passes: true, policy: config.HostsWarn, fault: errors.ErrUnsupported}, problem.ClientAddresses, "localhost"},
		{hostState{policy: config.HostsWarn, fault: errors.ErrUnsupported}, problem.AccountHosts, "can log in"},
		{hostState{policy: config.HostsEnforce}, problem.AccountHosts, "can log in"},
		{hostState{passes: true, policy: config.HostsIgnore, fault: errors.ErrUnsupported}, "", ""},
	} {
		if p := c.state.problem(); p.Name != c.name || !strings.Contains(p.Reason, c.says) {
			t.Errorf("%+v: %+v", c.state, p)
		}
	}
}

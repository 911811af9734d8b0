package agent

import (
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
)

func TestMixedMySQLVendorsAreReported(t *testing.T) {
	member := func(role, vendor string) api.MemberStatus {
		return api.MemberStatus{Role: role, Engine: api.Engine{Vendor: vendor}}
	}
	members := []api.MemberStatus{member("voter", ""), member("voter", "MySQL"), member("witness", "Percona Server"), member("voter", "MySQL")}
	if problems := mixedVendors(members); len(problems) != 0 {
		t.Errorf("one vendor: %+v", problems)
	}
	if problems := mixedVendors(append(members, member("learner", "Percona Server"))); len(problems) != 1 {
		t.Errorf("two vendors: %+v", problems)
	}
}

package main

import (
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
)

// The leader decides whether a restart is safe, so the request is sent although a member is down.
func TestMemberRestartSelectsOneMember(t *testing.T) {
	n := &fakeNode{status: healthy(), err: api.Refused("no_majority", "refused by the leader", "")}
	n.status.Members[0].Alive = false
	cfg := node(t, n)
	for _, c := range []struct{ who, requested, want string }{
		{"node9", "", "no member has the name"},
		{"", "", "no member has the name"},
		{"node1", "", "node1 is unreachable"},
		{"node3", "3", "refused by the leader"},
	} {
		code, _, errOut := phxsql(t, "", "member", "restart", c.who, "--config", cfg)
		if code != exitFailed || n.to != c.requested || !strings.Contains(errOut, c.want) {
			t.Errorf("%q: exit %d, requested %q\n%s", c.who, code, n.to, errOut)
		}
	}
}

func TestRepeatedUpgradeSkipsFinishedMembers(t *testing.T) {
	n := &fakeNode{status: healthy(), err: api.Refused("no_majority", "refused by the leader", "")}
	n.status.Members[0].Version = buildVersion()
	n.status.Members[1].Version = buildVersion()
	_, _, errOut := phxsql(t, "", "rolling-restart", "--outdated", "--config", node(t, n))
	if n.to != "3" {
		t.Errorf("requested %q\n%s", n.to, errOut)
	}
}

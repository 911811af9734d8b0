package main

import (
	"context"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/apiserver"
)

// A restart that would certainly cost the quorum is refused before any switchover or request.
func TestMemberRestartSelectsOneMember(t *testing.T) {
	n := &fakeNode{status: healthy(), refusal: api.Refused("no_majority", "refused by the leader", "")}
	n.status.Members[0].Alive = false
	cfg := node(t, n)
	for _, c := range []struct{ who, requested, want string }{
		{"node9", "", "no member has the name"},
		{"", "", "no member is specified"},
		{"node1", "", "node1 is unreachable"},
		{"node2", "", "would lose its quorum"},
		{"node3", "", "would lose its quorum"},
	} {
		code, _, errOut := phxsql(t, "", "member", "restart", c.who, "--config", cfg)
		if code != exitFailed || n.to != c.requested || !strings.Contains(errOut, c.want) {
			t.Errorf("%q: exit %d, requested %q\n%s", c.who, code, n.to, errOut)
		}
	}
	n = &fakeNode{status: healthy(), refusal: n.refusal}
	_, _, errOut := phxsql(t, "", "member", "restart", "node3", "--config", node(t, n))
	if n.to != "3" || !strings.Contains(errOut, "refused by the leader") {
		t.Errorf("with a quorum: requested %q\n%s", n.to, errOut)
	}
}

func TestRepeatedUpgradeSkipsFinishedMembers(t *testing.T) {
	n := &fakeNode{status: healthy(), refusal: api.Refused("no_majority", "refused by the leader", "")}
	n.status.Members[0].Version = buildVersion()
	n.status.Members[1].Version = buildVersion()
	_, _, errOut := phxsql(t, "", "rolling-restart", "--outdated", "--config", node(t, n))
	if n.to != "3" {
		t.Errorf("requested %q\n%s", n.to, errOut)
	}
}

func TestUpgradeNamesImportWithoutTLS(t *testing.T) {
	for name, c := range map[string]struct {
		reason   string
		security *api.SourceTLS
		stops    bool
	}{
		"no TLS":            {reason: mysql.ErrNoTLS.Error(), stops: true},
		"TLS":               {reason: "x509: certificate signed by unknown authority"},
		"explicitly no TLS": {reason: mysql.ErrNoTLS.Error(), security: &api.SourceTLS{TLS: "false"}},
	} {
		n := &fakeNode{status: healthy(), refusal: api.Refused("no_majority", "refused by the leader", "")}
		n.status.Members[0].Follow = &api.FollowStatus{State: api.FollowRunning, Source: "old:3306"}
		cfg := node(t, n,
			apiserver.HandleResource(api.GetFollowStatus, func(context.Context) (api.FollowStatus, error) {
				return api.FollowStatus{State: api.FollowRunning, Source: "old:3306", Security: c.security}, nil
			}),
			apiserver.Handle(api.CheckFollow, func(context.Context, api.FollowCheck) (api.FollowStatus, error) {
				return api.FollowStatus{Problem: &api.Problem{Reason: c.reason}}, nil
			}))
		_, _, errOut := phxsql(t, "", "rolling-restart", "--outdated", "--config", cfg)
		if strings.Contains(errOut, "old:3306: the source has no TLS") != c.stops || (n.to == "") != c.stops {
			t.Errorf("%s: requested %q\n%s", name, n.to, errOut)
		}
	}
}

func TestUpgradeFailsIfMemberKeepsItsRelease(t *testing.T) {
	for version, want := range map[string]int{buildVersion(): exitDone, "1.4.0+old": exitFailed} {
		n := &fakeNode{status: healthy()}
		n.status.Members[0].Version = buildVersion()
		n.status.Members[1].Version = buildVersion()
		n.status.Members[2].Version = version
		code, _, errOut := phxsql(t, "", "rolling-restart", "--outdated", "--config", node(t, n))
		if code != want || strings.Contains(errOut, "node3 runs PhxSQL 1.4.0+old") != (want == exitFailed) {
			t.Errorf("with %s: exit %d: %s", version, code, errOut)
		}
	}
}

func TestUnknownCommandIsReportedBeforeItsFlags(t *testing.T) {
	if code, _, errOut := phxsql(t, "", "recover", "--config", "x"); code != exitUsage || !strings.Contains(errOut, "recover-quorum") {
		t.Errorf("exit %d: %s", code, errOut)
	}
}

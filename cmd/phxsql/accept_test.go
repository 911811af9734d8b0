package main

import (
	"context"
	"reflect"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/apiserver"
)

func TestFlagsReachTheRequest(t *testing.T) {
	n := &fakeNode{}
	cfg := node(t, n, record(n, api.Promote), record(n, api.SetReadOnly), record(n, api.RunAudit), record(n, api.SetRuleMode))
	for line, want := range map[string]any{
		"promote 2 --accept data_loss":          api.PromoteRequest{Member: "2", AcceptDataLoss: true},
		"promote 2":                             api.PromoteRequest{Member: "2"},
		"members remove 2 --accept=quorum_loss": api.RemoveRequest{Member: "2", Force: true},
		"read-only off --accept split_brain":    api.ReadOnlyRequest{Enabled: new(false), Force: true, By: operatorName()},
		"check-consistency --trust-master a.b":  api.AuditRequest{AcceptMaster: []string{"a.b"}},
		"rule count-only r":                     api.RuleModeRequest{RuleTarget: api.RuleTarget{Name: "r", By: operatorName()}, CountOnly: new(true)},
		"token create --role viewer":            api.TokenRequest{Role: "look", By: operatorName()},
		"token create --access viewer":          api.TokenRequest{Role: "look", By: operatorName()},
	} {
		n.request = nil
		code, _, errOut := phxsql(t, "", append([]string{"--config", cfg}, strings.Fields(line)...)...)
		if code != exitDone || !reflect.DeepEqual(n.request, want) {
			t.Errorf("%s: exit %d, request %+v, want %+v\n%s", line, code, n.request, want, errOut)
		}
	}
}

// record returns a handler that stores the request in n, and responds with the zero value.
func record[Req, Res any](n *fakeNode, route api.Endpoint[Req, Res]) apiserver.Handler {
	return apiserver.Handle(route, func(_ context.Context, req Req) (res Res, err error) {
		n.request = req
		return res, nil
	})
}

func TestAcknowledgementOfAnotherRiskIsRefused(t *testing.T) {
	n := &fakeNode{}
	cfg := node(t, n)
	for line, want := range map[string]string{
		"member remove 2 --accept data_loss":           "the risk of this command is quorum_loss",
		"member remove 2 --accept":                     "needs an argument",
		"member remove 2 --force":                      "unknown flag",
		"promote 2 --accept data_loss,quorum_loss":     "the risk of this command is data_loss",
		"promote 2 --yes":                              "unknown flag",
		"token create --access voter":                  "use viewer, operator or admin",
		"token create --access=":                       "use viewer, operator or admin",
		"token create --access viewer --role operator": "[access role]",
	} {
		code, _, errOut := phxsql(t, "", append([]string{"--config", cfg}, strings.Fields(line)...)...)
		if code != exitUsage || !strings.Contains(errOut, want) || n.request != nil {
			t.Errorf("%s: exit %d, request %+v\n%s", line, code, n.request, errOut)
		}
	}
}

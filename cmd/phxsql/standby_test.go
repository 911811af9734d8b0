package main

import (
	"context"
	"reflect"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/apiserver"
)

// The standby commands must have the same flags as the import commands. The one exception is
// --copy-only, because a standby cluster always replicates.
func TestStandbyCommandsHaveSameFlagsAsImport(t *testing.T) {
	flags := func(command string) string {
		cmd, _, err := newRoot(stdio{}).Find(strings.Fields(command))
		if err != nil {
			t.Fatal(err)
		}
		if command == "import" {
			cmd.Flags().Lookup("copy-only").Hidden = true
		}
		return cmd.Flags().FlagUsages()
	}
	for alias, command := range map[string]string{"standby create": "import", "standby promote": "import finish"} {
		if d := cmp.Diff(flags(command), flags(alias)); d != "" {
			t.Errorf("-%s +%s:\n%s", command, alias, d)
		}
	}
}

func TestStandbyPromoteRequestsCutover(t *testing.T) {
	var got api.FollowFinish
	cfg := node(t, &fakeNode{},
		apiserver.HandleResource(api.GetFollowStatus, func(context.Context) (api.FollowStatus, error) {
			return api.FollowStatus{State: api.FollowFinishing}, nil
		}),
		apiserver.Handle(api.FinishFollow, func(_ context.Context, req api.FollowFinish) (api.FollowResult, error) {
			got = req
			return api.FollowResult{}, api.Refused("busy", "the request has arrived", "try again")
		}))
	code, _, errOut := phxsql(t, "", "standby", "promote", "--accept", "data_loss", "--accept", "shop.t", "--config", cfg)
	want := api.FollowFinish{Force: true, Accept: []string{"shop.t"}, By: operatorName()}
	if code != exitFailed || !strings.Contains(errOut, "the request has arrived") || !reflect.DeepEqual(got, want) {
		t.Errorf("exit %d, request %+v: %s", code, got, errOut)
	}
}

func TestStandbyCreateRunsImport(t *testing.T) {
	for _, args := range []string{"", "--source site@db1:3306 --workers 0", "--source site@db1:3306 --no-copy --verify"} {
		wantCode, _, want := phxsql(t, "", strings.Fields("import "+args)...)
		want = strings.ReplaceAll(want, "phxsql import --help", "phxsql standby create --help")
		if code, _, got := phxsql(t, "", strings.Fields("standby create "+args)...); code == exitDone || code != wantCode || got != want {
			t.Errorf("%s: exit %d: %s; import exits with %d: %s", args, code, got, wantCode, want)
		}
	}
}

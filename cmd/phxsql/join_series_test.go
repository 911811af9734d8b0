package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/membership"
)

func TestJoinChecksMySQLSeriesBeforeJoining(t *testing.T) {
	path := node(t, &fakeNode{status: Status{Members: []api.MemberStatus{
		{ID: 1, Role: "voter", Engine: api.Engine{Version: "9.7.4"}},
		{ID: 2, Role: "voter", Engine: api.Engine{Version: "8.4.2"}},
		{ID: 3, Role: "witness", Engine: api.Engine{Version: "9.6.0"}},
	}}})
	seed, err := config.Load(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ release, role, series, refusal string }{
		{"8.4.7", "learner", "8.4", ""},
		{"9.7.1", "voter", "9.7", ""},
		{"9.6.0", "voter", "", "has MySQL 9.6, but the cluster runs 8.4"},
		{"9.6.0", "witness", "", ""},
	} {
		dir := t.TempDir()
		file := filepath.Join(dir, "node.toml")
		for name, text := range map[string]string{
			"mysqld": "#!/bin/sh\necho 'mysqld  Ver " + c.release + "'\n",
			"node.toml": fmt.Sprintf("[node]\nid = 4\ndata_dir = \"data\"\n[cluster]\nsecret_file = %q\n[engine]\nbasedir = \"mysqld\"\n",
				seed.Cluster.SecretFile),
		} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o700); err != nil {
				t.Fatal(err)
			}
		}
		join := []string{"join", "--prepare", "--config", file, "--seed", seed.Listen.Admin}
		phxsql(t, "", append(join, "--role", c.role)...)
		code, _, errOut := phxsql(t, "", join...) // repeat the command without --role; the role from the first attempt must be kept
		joiner, _ := config.Load(file)
		pending, err := membership.ReadPendingJoin(joiner.Node.DataDir)
		if err != nil || pending.Role() != api.RoleOf(c.role) || joiner.Series() != c.series ||
			(code == exitDone) != (c.refusal == "") || !strings.Contains(errOut, c.refusal) {
			t.Errorf("%+v: series %q, exit %d: %s%v", c, joiner.Series(), code, errOut, err)
		}
	}
}

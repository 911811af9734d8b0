package launch

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
)

func TestClusterReadinessDependsOnMemberStates(t *testing.T) {
	master := api.MemberStatus{ID: 1, State: api.StateMaster, Master: true}
	follower := api.MemberStatus{ID: 2, State: api.StateFollower}
	for want, members := range map[string][]api.MemberStatus{
		"<nil>":                         {master, follower, {ID: 3, State: api.StateWitness}},
		"there is no master":            {follower},
		"node 2 is starting: slow":      {master, {ID: 2, State: api.StateStarting, Problems: []api.Problem{{Reason: "slow"}}}},
		"node 1 is promoting":           {{ID: 1, State: api.StatePromoting}, follower},
		"nodes 1 and 2 are both master": {master, {ID: 2, State: api.StateMaster, Master: true}},
	} {
		if got, err := Serving(members); fmt.Sprint(err) != want || (err == nil && got.ID != master.ID) {
			t.Errorf("got node %d and %v, want %s", got.ID, err, want)
		}
	}
}

func TestConfigStaysValidInMovedDirectory(t *testing.T) {
	before, after := t.TempDir(), filepath.Join(t.TempDir(), "moved")
	n := NewNode(before, 2, Addresses("127.0.0.1", "127.0.0.2", [5]int{3305, 1, 2, 3, 4}))
	n.SecretFile = filepath.Join(t.TempDir(), "elsewhere")
	if err := n.WriteConfig(Settings{}); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(before, after); err != nil {
		t.Fatal(err)
	}
	moved := NewNode(after, 2, n.Addresses)
	c, err := config.Load(moved.ConfigFile)
	if err != nil || c.Node.DataDir != moved.DataDir || c.Cluster.SecretFile != n.SecretFile || c.Listen != n.Addresses {
		t.Errorf("got %+v, %v", c, err)
	}
}

func TestStartReportsAMissingProgram(t *testing.T) {
	dir := t.TempDir()
	if p, err := Start(Command{Program: filepath.Join(dir, "missing"), LogFile: filepath.Join(dir, "log")}); err == nil || p.Running() {
		t.Errorf("got %v, %v", p, err)
	}
}

package mysqld

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// A starting node must not kill the mysqld of another node that runs in a container, even if both
// servers use the same paths.
func TestServerOfAnotherNodeInContainerIsNotKilled(t *testing.T) {
	testenv.NotShort(t)
	if out, err := exec.Command("unshare", "--user", "--map-root-user", "--mount", "true").CombinedOutput(); err != nil {
		t.Skipf("user namespaces are not available: %v: %s", err, out)
	}
	c := Config{Dir: t.TempDir()}
	for _, x := range []struct {
		name, before string
		ours         bool
	}{
		{"beside us", "", true},
		{"with another folder under our path", "mount -t tmpfs none " + c.Dir + " && ", false},
		{"without our folder", "mount -t tmpfs none " + filepath.Dir(c.Dir) + " && ", false},
	} {
		// User and mount namespaces simulate a container.
		cmd := exec.Command("unshare", "--user", "--map-root-user", "--mount", "sh", "-c",
			x.before+"echo ready && read end", "sh", "--defaults-file="+c.path(cnfName))
		end, err := cmd.StdinPipe()
		if err != nil {
			t.Fatal(err)
		}
		var said strings.Builder
		cmd.Stderr = &said
		out, err := cmd.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		if _, err := out.Read(make([]byte, 8)); err != nil {
			t.Fatalf("%s: %v: %s", x.name, err, said.String())
		}
		if got := c.isOurs(cmd.Process.Pid); got != x.ours {
			t.Errorf("a server %s is ours: %v", x.name, got)
		}
		_ = end.Close()
		_ = cmd.Wait() // the shell's read command fails at the end of its input
	}
}

package recovery

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

func TestBackupKeyInFilesChangesOnlyWhenAllMembersHaveIt(t *testing.T) {
	testenv.OnlyLong(t)
	oldKey, _, err1 := archive.NewKey()
	newKey, _, err2 := archive.NewKey()
	fixture.NoError(t, errors.Join(err1, err2))
	target := fixture.TempDir(t)
	c := fixture.Start(t, drill.Options{Extra: fixture.LongLease + fmt.Sprintf("[backup]\nverify = \"0s\"\npublic_key = %q\n", oldKey)})
	ctx := fixture.Timeout(t, 5*time.Minute)
	giveNewKey := func(n *drill.Node) {
		n.Env = []string{"PHXSQL_BACKUP_PUBLIC_KEY=" + newKey}
		fixture.NoError(t, errors.Join(n.Stop(ctx), n.Start()))
		fixture.AwaitServing(t, c)
	}
	awaitOutput := func(want string, command ...string) {
		t.Helper()
		fixture.NoError(t, drill.Eventually(ctx, func() error {
			out, _ := c.Run(ctx, command...)
			if !strings.Contains(out, want) {
				return fmt.Errorf("%v does not print %q:\n%s", command, want, out)
			}
			t.Log(out)
			return nil
		}))
	}
	master := fixture.Master(t, c, ctx)
	for _, n := range c.Nodes {
		if n != master { // one of these sends the backups
			giveNewKey(n)
		}
	}
	fixture.MustRun(t, ctx, c, "config", "set", "backup.target", target)
	awaitOutput("keys: "+oldKey, "backup", "list")
	awaitOutput("backup_key_differs", "backup", "status")
	giveNewKey(master)
	awaitOutput(": "+newKey, "backup", "list")
	awaitOutput(": "+oldKey+"\n", "backup", "list")
}

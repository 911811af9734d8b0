package operations

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// rotateSecret rotates the cluster secret while the cluster serves clients. One node is down when
// the rotation starts, and the other nodes wait for that node. Afterward, the old secret must be
// rejected.
func rotateSecret(t *testing.T, c *drill.Cluster) {
	t.Helper()
	ctx := fixture.Timeout(t, 2*time.Minute)
	file := filepath.Join(filepath.Dir(c.Nodes[0].Config()), "cluster.secret")
	old, err := identity.LoadSecret(file)
	if err != nil {
		t.Fatal(err)
	}
	before := bootIDs(t, c)
	master, err := c.Master(ctx)
	if err != nil {
		t.Fatal(err)
	}
	away := fixture.OtherNode(c, master)
	if err := away.KillAll(); err != nil {
		t.Fatal(err)
	}
	fresh, err := identity.CreateSecret(file + ".new")
	if err == nil {
		err = errors.Join(os.Rename(file, file+identity.SecondSuffix), os.Rename(file+".new", file), c.Reconnect())
	}
	if err != nil {
		t.Fatal(err)
	}
	fixture.AwaitProblem(t, "the master", fixture.ProblemsOf(master), "secret_changes", fmt.Sprintf("until node %d accepts the new secret", away.ID))
	if err := away.Start(); err != nil {
		t.Fatal(err)
	}
	fixture.AwaitSecrets(t, ctx, c, fresh.Fingerprint(), old.Fingerprint())
	if err := errors.Join(os.Remove(file+identity.SecondSuffix), c.Reconnect()); err != nil {
		t.Fatal(err)
	}
	fixture.AwaitSecrets(t, ctx, c, fresh.Fingerprint())

	cred, err := old.CredentialsWith(1, identity.CertOptions{Key: identity.KeyIn(c.Nodes[0].Dir())})
	if err != nil {
		t.Fatal(err)
	}
	late := api.NewClient([]string{master.Admin}, api.ClientTLS(cred))
	defer late.Close()
	var refused *api.Error
	if _, err := late.Status(ctx); !errors.As(err, &refused) || refused.Name != "another_secret" {
		t.Errorf("with the old secret a member answers %v", err)
	}
	fixture.AwaitServing(t, c)
	for id, boot := range bootIDs(t, c) {
		if before[id] != boot && id != away.ID {
			t.Errorf("node %d was restarted", id)
		}
	}
}

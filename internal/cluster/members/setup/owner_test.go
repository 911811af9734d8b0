package setup

import (
	"errors"
	"os"
	"os/user"
	"path/filepath"
	"testing"
)

func TestServiceUserIsDetected(t *testing.T) {
	u, err := user.Lookup("daemon")
	if err != nil || os.Geteuid() != 0 {
		t.Skip("needs root, and the user daemon")
	}
	service, _ := ownerFrom(u)
	for what, c := range map[string]struct{ config, data, want Owner }{
		"a node of root":         {},
		"a node of another user": {data: service, want: service},
		"a new disk after setup": {config: Owner{0, service.gid}, want: service},
		"a person's own file":    {config: service},
	} {
		data, config := t.TempDir(), filepath.Join(t.TempDir(), "node.toml")
		if err := errors.Join(os.WriteFile(config, nil, 0o640), os.Chown(config, c.config.uid, c.config.gid),
			os.Chown(data, c.data.uid, c.data.gid)); err != nil {
			t.Fatal(err)
		}
		if got := ServiceOwner(config, data); got != c.want {
			t.Errorf("%s: %v, want %v", what, got, c.want)
		}
	}
}

package setup

import (
	"errors"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"testing"
)

// daemonUser returns a user to which the test can switch.
func daemonUser(t *testing.T) Owner {
	t.Helper()
	u, err := user.Lookup("daemon")
	if err != nil || os.Geteuid() != 0 {
		t.Skip("needs root, and the user daemon")
	}
	service, _ := ownerFrom(u)
	return service
}

func TestServiceUserIsDetected(t *testing.T) {
	service := daemonUser(t)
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

// With pam_tmpdir, only root can use root's TMPDIR.
func TestServiceUserGetsUsableTemporaryDirectory(t *testing.T) {
	const expectedVariable = "PHXSQL_TEST_EXPECTED_TMPDIR"
	service := daemonUser(t)
	if want := os.Getenv(expectedVariable); want != "" { // a child process, because the switch cannot be undone
		if err := service.Become(); err != nil || os.TempDir() != want {
			t.Fatalf("the temporary directory is %s, want %s: %v", os.TempDir(), want, err)
		}
		return
	}
	private := t.TempDir()
	for dir, want := range map[string]string{private: "/tmp", "/dev/shm": "/dev/shm"} {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), "TMPDIR="+dir, expectedVariable+"="+want)
		if out, err := child.CombinedOutput(); err != nil {
			t.Errorf("TMPDIR=%s: %v: %s", dir, err, out)
		}
	}

	t.Setenv("TMPDIR", private)
	s := &setup{Options: &Options{Program: "/bin/sh"}, Owner: service}
	if out, err := s.asUser(t.Context(), "-c", `file=$(mktemp) && rm "$file"`).CombinedOutput(); err != nil {
		t.Errorf("a command of the service user cannot create a temporary file: %v: %s", err, out)
	}
}

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/access"
)

// A command without --config must never find the access file of a real cluster.
func init() { _ = os.Setenv("XDG_CONFIG_HOME", os.DevNull) }

func TestCommandDoesNotChooseBetweenAccessFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	if files, err := new(target).files(); err == nil {
		t.Skipf("this machine has a node: %s", files)
	}
	save := func(name string) string {
		path, _, err := access.Locate(name, name)
		if err == nil {
			err = access.File{Cluster: name, Token: "a token"}.Save(path)
		}
		if info, missing := os.Stat(path); err != nil || missing != nil || info.Mode().Perm() != 0o600 {
			t.Fatalf("save %s: %v, %v", path, err, info)
		}
		return path
	}
	first := save("east")
	if files, err := new(target).files(); err != nil || files[0] != first {
		t.Errorf("with one file: %v, %v", files, err)
	}
	second := save("west")
	if code, _, errOut := phxsql(t, "", "switchover"); code != exitUsage || !strings.Contains(errOut, first+", "+second) {
		t.Errorf("with two files: exit %d\n%s", code, errOut)
	}
}

func TestDeployRefusesBadOptionsWithoutConnecting(t *testing.T) {
	t.Setenv("PATH", t.TempDir()) // there is no ssh
	empty := filepath.Join(t.TempDir(), "empty")
	if err := os.WriteFile(empty, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for options, want := range map[string]string{
		"--witness d":                    "which is not listed",
		"a=a":                            "listed twice",
		"d=127.0.0.1":                    "cannot reach",
		"--buffer-pool much":             "engine.buffer_pool_size",
		"--set node.colour=red":          "unknown key",
		"--set node.id=4":                "cannot set node.id",
		"--data-dir data":                "absolute path",
		"--virtual-ip db":                "proxy.virtual_ip",
		"--unset node.colour":            "unknown key",
		"--set d:node.zone=x":            "which is not listed",
		"--sha256 00":                    "requires --tarball",
		"--tarball " + empty:             "bin/mysqld",
		"--sha256 00 --tarball " + empty: "checksum",
		"--accept yes":                   "is not valid",
		"--accept inexact_data":          "requires --from",
		"--backup-public-key none":       "requires --backup-target",
		"--backup-public-key age1":       "not a public key",
		"--from b":                       "absolute path",
		"--key-file " + empty:            "no secret key",
		"--credentials-file /none":       "read --credentials-file",
		"--as-of 2027-01-01":             "requires --from",
		"--from /b --latest --as-of x":   `"x"`,
		"--latest":                       "requires --from",
		"--from /mnt/b":                  "point in time",
		"--uninstall --private":          "mutually exclusive",
		"--delete-data a":                "requires --remove-host or --uninstall",
		"--save " + empty:                "already exists",
		"--series 8":                     "specify a series",
		"--package phxsql_0.1_amd64.deb": "this program's version",
		"--program " + empty:             "not a Linux program",
		"--tls-cert " + empty + " --tls-key " + empty: empty,
		"--backup-target /mnt/b --key-file " + empty:  "no secret key",
	} {
		code, out, errOut := phxsql(t, "", strings.Fields("deploy a=a b=b c=c "+options)...)
		if code == exitDone || out != "" || !strings.Contains(errOut, want) {
			t.Errorf("%s: exit %d, want %q\n%s%s", options, code, want, out, errOut)
		}
	}
}

package testtools

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/phxsql/phxsql/internal/mysql/install"
)

// Tool is an auxiliary program for tests and benchmarks.
type Tool struct {
	Path string // the program
	Root string // root of its private tree; empty for an installed program
	env  []string
}

// toolTrees are the tools that can be fetched.
var toolTrees = map[string]install.Tree{
	"sysbench": {
		Name:     "sysbench",
		Packages: []string{"sysbench"},
		Drop: []string{"usr/share/man", "usr/share/locale", "usr/share/lintian", "usr/share/gdb",
			"usr/share/sysbench/tests/t", "usr/share/gcc"},
	},
	"mydumper": {
		Name:     "mydumper",
		Packages: []string{"mydumper"},
		Drop:     []string{"usr/share/man", "usr/share/locale", "usr/share/lintian", "usr/share/gdb", "usr/share/gcc"},
	},
	"mariadb": { // the tool is the client program, but the server is downloaded too
		Name:     "mariadb",
		Packages: []string{"mariadb-server-core", "mariadb-client-core"},
		Drop:     []string{"usr/share/man", "usr/share/locale", "usr/share/lintian", "usr/share/gdb", "usr/share/gcc"},
	},
}

// FetchTool returns a tool ("sysbench", "mydumper" or "mariadb") from PATH or from the user's cache
// directory, and downloads it if necessary.
func FetchTool(ctx context.Context, name string) (Tool, error) {
	return EnsureTool(ctx, name, install.Options{})
}

// EnsureTool is like FetchTool, but takes search options. It ignores Options.Basedir.
func EnsureTool(ctx context.Context, name string, o install.Options) (Tool, error) {
	if !o.PrivateOnly {
		if p, err := exec.LookPath(name); err == nil {
			return Tool{Path: p}, nil
		}
	}
	t, ok := toolTrees[name]
	if !ok {
		return Tool{}, fmt.Errorf("fetch tool %q: it is not available for download", name)
	}
	root, err := install.FetchTree(ctx, o, t, func(root string) error {
		return newTool(root, name).check(ctx)
	})
	if err != nil {
		return Tool{}, err
	}
	return newTool(root, name), nil
}

func newTool(root, name string) Tool {
	t := Tool{Root: root, Path: filepath.Join(root, "usr/bin", name)}
	t.env = []string{
		// LUA_PATH lets sysbench find its bundled scripts, and lets the scripts find each other.
		"LUA_PATH=" + filepath.Join(root, "usr/share", name, "?.lua") + ";;",
	}
	if loader := install.LoaderOf(root); loader != "" {
		// The tool's MySQL client library loads the caching_sha2_password plugin from this
		// directory.
		t.env = append(t.env, "MARIADB_PLUGIN_DIR="+filepath.Join(filepath.Dir(loader), "libmariadb3/plugin"))
	}
	return t
}

func (t Tool) check(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, install.VersionTimeout)
	defer cancel()
	out, err := t.Command(ctx, "--version").CombinedOutput()
	if err != nil {
		return fmt.Errorf("run %s --version: %w: %s", t.Path, err, install.FirstLine(out))
	}
	return nil
}

// Command prepares a run of the tool.
func (t Tool) Command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := install.TreeCommand(ctx, t.Root, t.Path, args)
	if len(t.env) > 0 {
		cmd.Env = append(os.Environ(), t.env...)
	}
	return cmd
}

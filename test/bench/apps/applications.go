package main

import (
	"bytes"
	"context"
	"embed"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/phxsql/phxsql/internal/harness/php"
)

//go:embed blog.sql wordpress.php django_blog.py node_blog.mjs
var files embed.FS

// The account that blog.sql creates.
const user, password = "site", "site-secret"

var debianPackages = []string{
	"wordpress", "wordpress-theme-twentytwentyone", "python3-django", "python3-asgiref", "python3-sqlparse", "python3-tz", "python3-mysqldb", "libmariadb3",
}

const mysql2Version = "mysql2@3.27.0"

// application is a script that serves requests for the number of seconds in its argument, and prints their number.
type application struct {
	name, schema string
	command      func(ctx context.Context, argument string) *exec.Cmd
	setUp        bool // the script must first run with the argument "setup"
}

// fetchApplications unpacks the packages into a directory, unless they are there, and writes the scripts into another.
func fetchApplications(ctx context.Context, packages, scripts string) ([]application, error) {
	if err := os.CopyFS(scripts, files); err != nil {
		return nil, err
	}
	tree, err := php.Unpack(ctx, filepath.Join(packages, "debian"), debianPackages...)
	if err != nil {
		return nil, err
	}
	modules := filepath.Join(packages, "npm")
	install := exec.CommandContext(ctx, "npm", "install", "--no-audit", "--no-fund", "--ignore-scripts", "--prefer-offline", "--prefix", modules, mysql2Version)
	if _, err := output(install); err != nil {
		return nil, err
	}
	wordPress := func(ctx context.Context, argument string) *exec.Cmd {
		cmd := tree.Command(ctx, "-d", "opcache.enable_cli=1", filepath.Join(scripts, "wordpress.php"), argument)
		cmd.Env = append(cmd.Env, "PACKAGES="+tree.Root)
		return cmd
	}
	django := func(ctx context.Context, argument string) *exec.Cmd {
		cmd := exec.CommandContext(ctx, "/usr/bin/python3", filepath.Join(scripts, "django_blog.py"), argument)
		cmd.Env = append(tree.Command(ctx).Env, "PYTHONPATH="+tree.Root+"/usr/lib/python3/dist-packages") // with the path of the libraries
		return cmd
	}
	node := func(ctx context.Context, argument string) *exec.Cmd {
		cmd := exec.CommandContext(ctx, "node", filepath.Join(scripts, "node_blog.mjs"), argument)
		cmd.Env = append(os.Environ(), "PACKAGES="+modules)
		return cmd
	}
	return []application{
		{"WordPress, 500 posts", "wordpress", wordPress, true},
		{"Django, 2,500 posts", "blog", django, false},
		{"Django, 25,000 posts", "large_blog", django, false},
		{"Node.js, 2,500 posts", "blog", node, false},
	}, nil
}

// run runs the script against a client port, and returns its output.
func (a application) run(ctx context.Context, addr, argument string) ([]byte, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	cmd := a.command(ctx, argument)
	cmd.Env = append(cmd.Env, "DB_HOST="+host, "DB_PORT="+port, "DB_USER="+user, "DB_PASSWORD="+password, "DB_NAME="+a.schema)
	return output(cmd)
}

func output(cmd *exec.Cmd) ([]byte, error) {
	var errs bytes.Buffer
	cmd.Stderr = &errs
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("run %s: %w: %s%s", filepath.Base(cmd.Path), err, out, &errs)
	}
	return bytes.TrimSpace(out), nil
}

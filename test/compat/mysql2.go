package main

import (
	"context"
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

//go:embed mysql2.mjs
var mysql2Script []byte

// mysql2Version is the npm package to test. It is tested with the script mysql2.mjs, because the
// published package does not include the driver's own test suite.
const mysql2Version = "mysql2@3.27.0"

// mysql2 exercises the most common MySQL driver for Node.js.
func mysql2(ctx context.Context, dir string, t target) (map[string]string, error) {
	modules, err := npmInstall(ctx, dir, "mysql2", mysql2Version)
	if err != nil {
		return nil, err
	}
	if err := execAll(ctx, t, "CREATE DATABASE node"); err != nil {
		return nil, err
	}
	script := filepath.Join(dir, "mysql2.mjs")
	if err := os.WriteFile(script, mysql2Script, 0o600); err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, "node", script)
	cmd.Env = append(os.Environ(), "MYSQL2="+modules, "DB_HOST="+t.host, "DB_PORT="+t.port, "DB_USER="+t.user, "DB_PASSWORD="+t.password, "DB_NAME=node")
	return collectResults(cmd)
}

// npmInstall installs a package into its own directory, unless it is already installed.
func npmInstall(ctx context.Context, dir, name, version string) (modules string, err error) {
	modules = filepath.Join(dir, name)
	if _, err := os.Stat(modules); err == nil {
		return modules, nil
	}
	if err := os.Mkdir(modules, 0o755); err != nil {
		return "", err
	}
	install := exec.CommandContext(ctx, "npm", "install", "--no-audit", "--no-fund", "--ignore-scripts", "--prefix", modules, version)
	if out, err := install.CombinedOutput(); err != nil {
		return "", fmt.Errorf("install %s: %w: %s", version, err, out)
	}
	return modules, nil
}

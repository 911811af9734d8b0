package main

import (
	"context"
	_ "embed"
	"os"
	"path/filepath"

	"github.com/phxsql/phxsql/internal/harness/php"
)

//go:embed wordpress.php
var wordPressScript []byte

// wordPress installs a site and exercises it. PHP and WordPress are only unpacked, not installed on
// the machine.
func wordPress(ctx context.Context, dir string, t target) (map[string]string, error) {
	tree, err := php.Unpack(ctx, filepath.Join(dir, "wordpress"), "wordpress")
	if err != nil {
		return nil, err
	}
	if err := execAll(ctx, t, "CREATE DATABASE wordpress", "CREATE USER wp IDENTIFIED BY 'wp-secret'",
		"GRANT ALL PRIVILEGES ON wordpress.* TO wp"); err != nil {
		return nil, err
	}
	script := filepath.Join(dir, "wordpress.php")
	if err := os.WriteFile(script, wordPressScript, 0o600); err != nil {
		return nil, err
	}
	cmd := tree.Command(ctx, script)
	cmd.Env = append(cmd.Env, "WORDPRESS="+tree.Root+"/usr/share/wordpress",
		"DB_NAME=wordpress", "DB_USER=wp", "DB_PASSWORD=wp-secret", "DB_HOST="+t.host+":"+t.port)
	return collectResults(cmd)
}

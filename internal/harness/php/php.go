// Package php runs PHP applications from the packages of Debian 12, without installing them.
package php

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
)

// runtimePackages are PHP, its extensions and their libraries.
var runtimePackages = []string{
	"php8.2-cli", "php8.2-common", "php8.2-mysql", "php8.2-opcache", "php8.2-xml", "php8.2-mbstring", "php8.2-intl",
	"libargon2-1", "libsodium23", "libxml2", "libicu72", "libedit2", "libbsd0", "libmd0", "libonig5",
}

var extensions = []string{"ctype", "tokenizer", "iconv", "fileinfo", "mysqlnd", "mysqli", "dom", "xml", "xmlreader", "mbstring", "intl"}

// Tree is a directory of unpacked packages.
type Tree struct {
	// Root is the directory that holds the unpacked files. It takes the place of / in the packages'
	// paths.
	Root string

	libraries, extensions string
}

// Unpack fetches PHP and the given packages from the machine's apt sources, and unpacks them into
// the given directory. If that directory already exists, Unpack assumes that an earlier call has
// filled it.
func Unpack(ctx context.Context, root string, packages ...string) (Tree, error) {
	if _, err := os.Stat(root); err != nil {
		if err := unpack(ctx, root, slices.Concat(runtimePackages, packages)); err != nil {
			return Tree{}, err
		}
	}
	libraries, _ := filepath.Glob(root + "/usr/lib/*-linux-gnu") // the patterns are valid
	modules, _ := filepath.Glob(root + "/usr/lib/php/20*")
	if len(libraries) != 1 || len(modules) != 1 {
		return Tree{}, fmt.Errorf("find PHP's libraries in %s: got %v and %v", root, libraries, modules)
	}
	return Tree{Root: root, libraries: libraries[0], extensions: modules[0]}, nil
}

func unpack(ctx context.Context, root string, packages []string) error {
	fetched := root + ".deb"
	if err := os.MkdirAll(fetched, 0o755); err != nil {
		return err
	}
	defer os.RemoveAll(fetched)
	get := exec.CommandContext(ctx, "apt-get", append([]string{"download"}, packages...)...)
	get.Dir = fetched
	if out, err := get.CombinedOutput(); err != nil {
		return fmt.Errorf("fetch packages (this needs Debian 12, after apt-get update): %w: %s", err, out)
	}
	files, err := filepath.Glob(fetched + "/*.deb")
	for _, f := range files {
		if out, err := exec.CommandContext(ctx, "dpkg-deb", "-x", f, root).CombinedOutput(); err != nil {
			return fmt.Errorf("unpack %s: %w: %s", f, err, out)
		}
	}
	return err
}

// Command returns a command that runs PHP. The PHP process reads no php.ini, sends no mail, and is
// killed when this process exits.
func (t Tree) Command(ctx context.Context, args ...string) *exec.Cmd {
	options := []string{"-n", "-d", "extension_dir=" + t.extensions, "-d", "zend_extension=opcache", "-d", "sendmail_path=/bin/true"}
	for _, e := range extensions {
		options = append(options, "-d", "extension="+e)
	}
	cmd := exec.CommandContext(ctx, t.Root+"/usr/bin/php8.2", append(options, args...)...)
	cmd.Env = append(os.Environ(), "LD_LIBRARY_PATH="+t.libraries)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

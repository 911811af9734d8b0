package main

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/cluster/members/setup"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

func enginePackCommand(o *engineOptions, std stdio) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "pack FILE",
		Short: "Write the installed MySQL build, with its libraries, as a tarball",
		Long: `Write the MySQL build that a node on this machine would use to a new file, and print the file's SHA-256
checksum. FILE can be - for standard output. The option --tarball of other commands installs the file.

Keep the file with the backups: a restore needs MySQL, and its source may no longer offer this series.`,
		Example: "  phxsql engine pack mysql.tar.gz\n  ssh db1 sudo phxsql engine pack - >mysql.tar.gz",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 {
				return hint.Usage("specify one file", "for example: phxsql engine pack mysql.tar.gz")
			}
			return o.pack(cmd.Context(), args[0], std)
		},
	}
	cmd.Flags().StringVar(&o.series, "series", "", seriesUsage)
	return cmd
}

func (o *engineOptions) pack(ctx context.Context, path string, std stdio) error {
	root, err := o.downloadRoot(ctx)
	if err != nil {
		return err
	}
	build, err := install.BuildOf(root)
	if err != nil {
		return err
	}
	fmt.Fprintln(std.err, "packing", build)
	hash, report := sha256.New(), std.out
	if path == "-" {
		report = std.err
		err = install.Pack(io.MultiWriter(unescaped(std.out), hash), root)
	} else {
		err = packToFile(ctx, path, root, hash)
	}
	if err == nil {
		fmt.Fprintf(report, "%x  %s\n", hash.Sum(nil), path)
	}
	return err
}

// packToFile gives the file its name only when it is complete.
func packToFile(ctx context.Context, path, root string, hash io.Writer) error {
	if _, err := os.Lstat(path); err == nil {
		return hint.Add(fmt.Errorf("create tarball %s: %w", path, os.ErrExist), "remove it, or choose another name")
	}
	err := datadir.ReplaceThrough(fmt.Sprintf("%s.%d.partial", path, os.Getpid()), path, 0o644, func(f *os.File) error {
		defer context.AfterFunc(ctx, func() { _ = f.Close() })() // makes the next write fail
		err := cmp.Or(install.Pack(io.MultiWriter(f, hash), root), f.Sync())
		return cmp.Or(ctx.Err(), err)
	})
	if err != nil {
		return fmt.Errorf("create tarball: %w", err)
	}
	return nil
}

// downloadRoot returns the directory to pack. Root leaves the search to a child process, which becomes the
// service user, and so remains able to write the file.
func (o *engineOptions) downloadRoot(ctx context.Context) (string, error) {
	find := o.path
	if setup.FileOwner(o.localNode().Node.DataDir).NeedsSwitch() {
		find = o.pathFromChild
	}
	basedir, err := find(ctx)
	if err != nil {
		return "", err
	}
	root := install.TreeOf(basedir)
	if root == "" {
		return "", hint.Add(fmt.Errorf("pack MySQL in %s: it was not installed by phxsql", basedir), "keep the packages or the tarball that it came from")
	}
	return root, nil
}

func (o *engineOptions) pathFromChild(ctx context.Context) (string, error) {
	cmd := exec.CommandContext(ctx, "/proc/self/exe", "engine", "path", "--engine", o.basedir, "--series", o.series)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() > 0 {
		return "", &exitError{exit.ExitCode()}
	}
	return strings.TrimSuffix(string(out), "\n"), err
}

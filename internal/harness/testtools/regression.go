package testtools

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"

	"github.com/phxsql/phxsql/internal/mysql/install"
)

// Regression is MySQL's regression test suite: the tests and the mysqltest client.
type Regression struct {
	// Dir holds the directories t, include, suite and std_data.
	Dir string
	// root is the root directory of a downloaded MySQL installation. The mysqltest client uses that
	// installation's dynamic loader and libraries.
	root string
}

// regressionTree describes the download of MySQL's regression test suite. It omits 90% of the
// package: the files that are needed only for debug builds, for other kinds of clusters, or for
// upgrade tests.
var regressionTree = install.Tree{
	Name:     "mysql-regression",
	Packages: []string{"mysql-testsuite"},
	SkipDeps: true,
	Only:     func(name string) bool { return regressionFiles.MatchString(name) && !unusedFiles.MatchString(name) },
}

var (
	regressionFiles = regexp.MustCompile(`/mysql-test/(bin/mysqltest$|(t|include|std_data)/|` +
		`suite/(collations|gcol|gis|innodb|innodb_fts|innodb_gis|jdv|json|parts)/)`)
	unusedFiles = regexp.MustCompile(`/std_data/.*/|\.(zip|result)$`)
)

// FetchRegression returns the suite from the user's cache directory, and downloads it if necessary.
func FetchRegression(ctx context.Context, o install.Options) (Regression, error) {
	// Fetch Debian's MySQL even if another MySQL is installed, because mysqltest needs the C
	// library that is downloaded with Debian's MySQL.
	in, err := install.FetchDebian(ctx, o)
	if err != nil {
		return Regression{}, err
	}
	r := Regression{root: in.Root}
	_, err = install.FetchTree(ctx, o, regressionTree, func(root string) error {
		r.Dir = filepath.Join(root, "usr/lib/mysql-test")
		return r.check(ctx)
	})
	return r, err
}

func (r Regression) check(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, install.VersionTimeout)
	defer cancel()
	cmd := r.Command(ctx, "--no-defaults", "--version")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("run mysqltest --version: %w: %s", err, install.FirstLine(out))
	}
	return nil
}

// Command returns a command that runs mysqltest. The working directory is r.Dir, so that tests find
// their include files.
func (r Regression) Command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := install.TreeCommand(ctx, r.root, filepath.Join(r.Dir, "bin/mysqltest"), args)
	cmd.Dir = r.Dir
	return cmd
}

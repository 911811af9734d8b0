package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/setup"
	"github.com/phxsql/phxsql/internal/mysql/defects"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/proc"
)

// engineOptions are the flags of the engine commands.
type engineOptions struct {
	basedir, series string
	tarball, sha256 string
	update          bool
}

const seriesUsage = "MySQL series, such as 8.4 (default: that of this machine's node, if any)"

func engineCommand(io stdio) *cobra.Command {
	var o engineOptions
	fetch := &cobra.Command{
		Use:   "fetch",
		Short: "Find MySQL, or download it into a private directory",
		Long: `Find a MySQL installation, or download one into a private directory of the current user. On a
machine that is set up as a node, root acts as the service user. Nothing is installed system-wide.

The default series, ` + install.DefaultSeries + `, is Debian's build, which runs on any Linux. It comes from the mirror in
PHXSQL_DEBIAN_MIRROR, from apt on Debian, or from Debian's snapshot archive. Series 8.4 and 9.6 come
from conda-forge and need micromamba. --tarball installs a vendor's generic Linux tarball, or a
file from 'phxsql engine pack', instead.

With --update, download the latest release and libraries of the node's series, if the current
build was also downloaded. Without Debian's apt, that is the build that this release of PhxSQL
names. The old build is kept. A node uses the new one from its next start: run this on all
machines, then run 'phxsql engine upgrade' once.`,
		Example: "  phxsql engine fetch --series 8.4\n  phxsql engine fetch --tarball mysql-8.4.7-linux-glibc2.28-x86_64.tar.xz",
		Args:    noArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return o.fetch(cmd.Context(), io) },
	}
	fetch.Flags().BoolVar(&o.update, "update", false, "download the latest release and libraries of the series, if there are newer ones")
	fetch.Flags().StringVar(&o.series, "series", "", seriesUsage)
	fetch.Flags().StringVar(&o.tarball, "tarball", "", "file or URL of a binary tarball to install; - is standard input")
	fetch.Flags().StringVar(&o.sha256, "sha256", "", "SHA-256 checksum of the tarball; required for a URL")
	path := &cobra.Command{
		Use:   "path",
		Short: "Print the directory of the MySQL installation that a node would use",
		Args:  noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			basedir, err := o.path(cmd.Context())
			if err == nil {
				fmt.Fprintln(io.out, basedir)
			}
			return err
		},
	}
	path.Flags().StringVar(&o.series, "series", "", seriesUsage)
	run := &cobra.Command{
		Use:   "exec -- PROGRAM [ARGUMENT...]",
		Short: "Run a MySQL program, such as mysql, mysqldump, mysqladmin or mysqlbinlog",
		Long: `Run a MySQL program, such as mysql, mysqldump, mysqladmin or mysqlbinlog. If only the service user
has a MySQL installation, root runs the program as that user.`,
		Example: "  phxsql engine exec -- mysql -h 127.0.0.1 -P 3306 -u app -p",
		RunE:    func(cmd *cobra.Command, args []string) error { return o.exec(cmd.Context(), args, io) },
	}
	run.Flags().SetInterspersed(false)
	g := group("engine", "Find, download, check and upgrade the MySQL that the nodes run", fetch, path, run)
	g.AddCommand(enginePackCommand(&o, io), engineCheckCommand(&o, io), rehearseCommand(&o, io), upgradeCommand(io))
	g.PersistentFlags().StringVar(&o.basedir, "engine", "", "use the MySQL installation in this directory")
	return g
}

// localNode returns the configuration of this machine's node, with --engine applied. If no
// configuration can be loaded, it returns an empty one whose data directory is /dev/null.
func (o *engineOptions) localNode() *config.Config {
	c, err := config.LoadNode(cmp.Or(os.Getenv(config.FileVariable), config.PackagedFile))
	if err != nil {
		c = config.Config{Node: config.Node{DataDir: os.DevNull}}
	}
	c.Engine.Basedir = cmp.Or(o.basedir, c.Engine.Basedir)
	return &c
}

// path becomes the service user, and returns the base directory of the selected installation.
func (o *engineOptions) path(ctx context.Context) (string, error) {
	node := o.localNode()
	if err := cmp.Or(checkSeries(o.series), setup.FileOwner(node.Node.DataDir).Become()); err != nil {
		return "", err
	}
	if o.series != "" {
		in, err := install.Find(ctx, install.Options{Basedir: node.Engine.Basedir, Series: o.series})
		return in.Basedir, err
	}
	in, err := findEngine(ctx, node)
	return in.Basedir, err
}

// seriesOptions returns the options for finding or downloading a release of a MySQL series, such as
// 8.4. The series may be empty. Download progress is printed to standard error.
func seriesOptions(node *config.Config, series string, io stdio) (install.Options, error) {
	if err := checkSeries(series); err != nil {
		return install.Options{}, err
	}
	return install.Options{Basedir: node.Engine.Basedir, Series: series, Progress: func(line string) { fmt.Fprintln(io.err, line) }}, nil
}

func checkSeries(series string) error {
	if install.Series(series) != series {
		return hint.Usage(fmt.Sprintf("--series is %q", series), "specify a series such as 8.4 or 9.7")
	}
	return nil
}

func (o *engineOptions) fetch(ctx context.Context, io stdio) error {
	node := o.localNode()
	options, err := seriesOptions(node, o.series, io)
	switch {
	case err != nil:
		return err
	case o.tarball != "" && o.update:
		return hint.Usage("--tarball and --update are mutually exclusive", "")
	case o.tarball == "" && o.sha256 != "":
		return hint.Usage("--sha256 requires --tarball", "")
	}
	tarball := install.Tarball{Reader: io.in, SHA256: o.sha256}
	if o.tarball != "" && o.tarball != "-" { // open the file before switching to the service user, who may lack permission to read it
		file, err := install.OpenTarball(ctx, o.tarball, o.sha256)
		if err != nil {
			return err
		}
		defer file.Close()
		tarball.Reader = file
	}
	if err := setup.FileOwner(node.Node.DataDir).Become(); err != nil {
		return err
	}
	if o.basedir == "" && o.tarball == "" {
		options.Series = cmp.Or(o.series, node.Series())
	}
	options.Alternative = install.TarballHint
	var in install.Install
	switch {
	case o.update:
		options.Alternative = "omit --update and " + install.TarballHint
		return updateEngine(ctx, options, io)
	case o.tarball != "":
		in, err = install.FetchTarball(ctx, options, tarball)
		if err == nil {
			if unused := install.CheckPreferred(ctx, options, in); unused != nil {
				fmt.Fprintf(io.err, "warning: %v; %s\n", unused, hint.Of(unused))
			}
		}
	default:
		in, err = install.Ensure(ctx, options)
	}
	if err == nil {
		printEngine(in, io)
	}
	return err
}

// printEngine prints an installation, and warns if its release is old or has known defects.
func printEngine(in install.Install, io stdio) {
	fmt.Fprintln(io.out, in)
	for _, warning := range defects.Warnings(in.Version.Flavor, in.Version.Release()) {
		fmt.Fprintln(io.err, "note: "+warning)
	}
}

// exec runs a program of the MySQL installation, such as mysql. If the process runs as root and
// finds no installation, it switches to the system user that runs the node, and searches again. The
// program then runs as that user too. Running it as root would be unsafe, because that user could
// have replaced the program.
func (o *engineOptions) exec(ctx context.Context, args []string, io stdio) error {
	if len(args) == 0 {
		return hint.Usage("no program is specified", "for example: phxsql engine exec -- mysql --help")
	}
	node := o.localNode()
	in, err := findEngine(ctx, node)
	if service := setup.FileOwner(node.Node.DataDir); err != nil && service.NeedsSwitch() {
		if err = service.Become(); err == nil {
			in, err = findEngine(ctx, node)
		}
	}
	if err != nil {
		return err
	}
	return execProgram(in.Command(context.WithoutCancel(ctx), args[0], args[1:]...), args[0], io)
}

func updateEngine(ctx context.Context, o install.Options, io stdio) error {
	in, isNew, err := install.Update(ctx, o)
	if err != nil {
		return err
	}
	printEngine(in, io)
	if isNew {
		fmt.Fprintln(io.err, "this build is new; once all machines have it, run: phxsql engine upgrade")
	} else {
		fmt.Fprintln(io.err, "its source has no newer release or libraries")
	}
	return nil
}

func findEngine(ctx context.Context, node *config.Config) (install.Install, error) {
	in, err := node.FindEngine(ctx)
	if errors.Is(err, install.ErrNotFound) {
		return in, hint.Add(err, "fetch one with 'phxsql engine fetch', or install MySQL 8.4 or newer")
	}
	return in, err
}

// execProgram replaces this process with another program, which then receives the signals and owns
// the terminal. If the given streams are not the process's standard streams, as in tests,
// execProgram instead runs the program as a child process and returns the child's exit code.
func execProgram(cmd *exec.Cmd, name string, io stdio) error {
	io.out, io.err = unescaped(io.out), unescaped(io.err)
	if cmd.Err == nil && io.in == os.Stdin && io.out == os.Stdout && io.err == os.Stderr {
		env := cmd.Env
		if env == nil {
			env = os.Environ()
		}
		return fmt.Errorf("run %s: %w", name, proc.Exec(cmd.Path, cmd.Args, env))
	}
	cmd.Stdin = io.in
	cmd.Stdout = io.out
	cmd.Stderr = io.err
	err := cmd.Run()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() > 0 {
		return &exitError{exit.ExitCode()}
	}
	if err != nil {
		return fmt.Errorf("run %s: %w", name, err)
	}
	return nil
}

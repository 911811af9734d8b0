package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/setup"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/internal/recovery/restore"
)

type restoreOptions struct {
	backupTarget
	at, before string
	backup     string
	latest     bool
	inexact    bool
	cluster    string
	series     string
	basedir    string
	key        string
	keyDir     string
	config     string
	dir        string
	basePort   int
	table      restoreTable
}

func restoreCommand(io stdio) *cobra.Command {
	var o restoreOptions
	cmd := &cobra.Command{
		Use:   "restore --from TARGET (--latest | --at TIME | --before GTID | --backup ID) [flags]",
		Short: "Restore a cluster, database or table from backups to a point in time",
		Long: `Point-in-time recovery: create a new cluster from the backups, with all rows, accounts, routines
and events as they were between two transactions. No other node is needed or contacted.

The new cluster has one node. With --dir, the node and its configuration are created in a new
directory. With --config, the command restores the node of that configuration, whose data
directory must be empty. The node is not started. Further nodes join it as they join any
cluster.

With --table and --into, the command instead restores one table into a running cluster, under an
unused name. With --database, it restores one database, which must be absent or empty there;
--into gives it another name, and omits the foreign keys, views and stored programs that would
connect the copy with live data. In both cases --dir temporarily needs space for all data.`,
		Example: `  phxsql restore --from /mnt/backup --latest --key-file backup.key --dir /srv/shop
  phxsql restore --from s3://vault/shop --at '2026-12-18 10:42:07' --key-file backup.key \
    --config /etc/phxsql/node.toml
  phxsql restore --from /mnt/backup --at '2026-12-18 10:42:07' --key-file backup.key --dir /srv/aside \
    --table shop.orders --into shop.orders_old --host db1 --user ann --password-file ann.password`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd.Context(), io) },
	}
	o.backupTarget.flags(cmd)
	o.pointFlags(cmd)
	o.inexactFlag(cmd)
	f := cmd.Flags()
	f.StringVar(&o.series, "series", "", "MySQL series to find or download, such as 9.7 (default: the series of the full backup)")
	f.StringVar(&o.basedir, "engine", "", "with --dir: use the MySQL in this directory (default: engine.basedir of this machine's node, or mysqld on PATH)")
	f.StringVar(&o.key, "key-file", "", keyUsage)
	f.StringVar(&o.dir, "dir", "", "create the node in this new directory")
	f.StringVar(&o.keyDir, "key-dir", "",
		"with --dir: encrypt the node at rest, and keep its keys in this directory; required if the backups are of such a cluster")
	f.IntVar(&o.basePort, "base-port", 0, "with --dir: first of the node's four ports, on loopback only, so that it can run alongside another node")
	f.StringVar(&o.config, "config", "", "restore the node of this configuration file")
	o.table.flags(cmd)
	return cmd
}

// pointFlags adds the flags that select the cluster and the point in time.
func (o *restoreOptions) pointFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.BoolVar(&o.latest, "latest", false, "restore to the latest point in the backups")
	f.StringVar(&o.at, "at", "", "restore to this time, such as '2026-12-18 10:42:07'; local time unless followed by UTC, +08:00 or Asia/Shanghai")
	f.StringVar(&o.before, "before", "", "restore to the point just before this GTID")
	f.StringVar(&o.backup, "backup", "", "restore the daily, weekly or monthly full backup with this ID, from 'phxsql backup list'")
	f.StringVar(&o.cluster, "cluster", "", "ID of the cluster to restore, if the target holds backups of several; ID.NUMBER selects a timeline")
}

func (o *restoreOptions) inexactFlag(cmd *cobra.Command) {
	acceptFlag(cmd, &o.inexact, "inexact_data", "restore a point in time that lacks rows which a consistency check repaired, or has unreadable tables")
}

func (o *restoreOptions) run(ctx context.Context, io stdio) (err error) {
	m, err := o.recoveryTarget()
	if err != nil {
		return err
	}
	store, err := o.open(transferOptions(io.err))
	if err != nil {
		return err
	}
	keys, err := archive.ReadKeys(o.key)
	if err != nil {
		return err
	}
	partial, err := o.preparePartialRestore(ctx, io)
	if err != nil {
		return err
	}
	if partial != nil {
		defer partial.Close() //nolint:errcheck // the restore has already ended when Close runs
	}
	_, missing := os.Stat(filepath.Join(o.dir, "node.toml"))
	creates := o.dir != "" && missing != nil
	path, err := o.node()
	if err != nil {
		return err
	}
	defer func() {
		if err != nil && creates {
			o.removeEmptyNode()
		}
	}()
	cfg, err := o.loadConfig(path)
	if err != nil {
		return err
	}
	if err := o.becomeServiceUser(&cfg); err != nil {
		return err
	}
	log, err := telemetry.NewLogger(io.err, telemetry.LogOptions{Level: "warn", Format: "text"})
	if err != nil {
		return err
	}
	began := time.Now()
	options := restore.Options{
		Store: store, Cluster: o.cluster, Moment: m, AllowInexact: o.inexact, Keys: keys,
		Config: cfg, Group: datadir.LogGroup, Upgrade: o.series != "",
		Backup: o.backup, AtBackup: o.backup != "", OnProgress: showRestore(io.err), Logger: log,
	}
	if cmp.Or(o.series, o.basedir, cfg.Engine.Basedir, os.Getenv(install.EnvBasedir)) == "" {
		options.FindInstall = func(ctx context.Context, series string) (install.Install, error) {
			return o.engineOfBackup(ctx, &cfg, series, io)
		}
	} else if options.Install, err = o.engine(ctx, &cfg, cmp.Or(o.series, cfg.Series()), io); err != nil {
		return err
	}
	if partial != nil {
		return o.restorePartial(ctx, io, options, partial)
	}
	res, err := restore.Run(ctx, options)
	if err != nil {
		return o.explainOwner(err)
	}
	if err := recordDir(path, "engine.basedir", o.basedir); err != nil {
		return err
	}
	fmt.Fprintf(io.out, "cluster %s was restored from cluster %s in %v\n", res.Cluster, res.From, time.Since(began).Round(time.Second))
	if !res.Newest.IsZero() {
		fmt.Fprintf(io.out, "its last transaction was committed at %s\n", res.Newest.Local().Format(exactTimestampLayout))
	}
	printRestoreNotes(io, res, path)
	fmt.Fprintf(io.out, "start it:  phxsql server --config %s\n", path)
	if o.config != "" {
		fmt.Fprintln(io.out, "or, with the packaged service:  systemctl enable --now phxsql")
	}
	fmt.Fprintln(io.out, "backups are not enabled; to enable them:  phxsql config set backup.target TARGET backup.public_key KEY")
	return nil
}

// explainOwner adds a hint if the restore cannot read a backup directory. On a new machine, the service
// user can have another ID than on the lost ones.
func (o *restoreOptions) explainOwner(err error) error {
	if !errors.Is(err, os.ErrPermission) || !strings.Contains(err.Error(), filepath.Clean(o.from)) {
		return err
	}
	return hint.Add(err, fmt.Sprintf("the restore runs with the user ID %d; if no cluster writes to these backups: chown -R %[1]d %s",
		os.Geteuid(), display.ShellWord(o.from)))
}

// becomeServiceUser switches from root to the system user of the node that --config names.
func (o *restoreOptions) becomeServiceUser(cfg *config.Config) error {
	if service := setup.ServiceOwner(o.config, cfg.Node.DataDir); o.config != "" && service.NeedsSwitch() {
		return errors.Join(os.MkdirAll(cfg.Node.DataDir, 0o750), service.ChownNodeFiles(cfg), service.Become())
	}
	return nil
}

// engineOfBackup finds or downloads the MySQL series of a backup. If that fails, a table or database
// is restored with the machine's default installation.
func (o *restoreOptions) engineOfBackup(ctx context.Context, cfg *config.Config, series string, io stdio) (install.Install, error) {
	o.basedir = "" // an earlier call may have chosen a directory for another backup
	in, err := o.engine(ctx, cfg, series, io)
	if err == nil || !o.table.given() {
		return in, err
	}
	fmt.Fprintf(io.err, "warning: MySQL %s is not available: %s\n", series, singleLine(err.Error()))
	return o.engine(ctx, cfg, "", io)
}

// engine finds or downloads a MySQL installation. The series may be empty.
func (o *restoreOptions) engine(ctx context.Context, cfg *config.Config, series string, io stdio) (install.Install, error) {
	options, err := seriesOptions(cfg, series, io)
	if err != nil {
		return install.Install{}, err
	}
	if o.config != "" {
		return install.Ensure(ctx, options)
	}
	if o.basedir == "" && options.Basedir == "" && os.Getenv(install.EnvBasedir) == "" {
		o.basedir = nodeBasedir(ctx, options.Series)
	}
	options.Basedir = cmp.Or(o.basedir, options.Basedir)
	in, err := install.Ensure(ctx, options)
	if errors.Is(err, install.ErrNotFound) {
		err = fmt.Errorf("no MySQL is on PATH or specified with --engine DIR: %w", err)
	}
	return in, err
}

// nodeBasedir returns engine.basedir of this machine's node if it is usable for the given series,
// and otherwise "". It ignores the service user's downloads, which root must not run.
func nodeBasedir(ctx context.Context, series string) string {
	dir := new(engineOptions).localNode().Engine.Basedir
	if dir == "" {
		return ""
	}
	if _, err := install.Find(ctx, install.Options{Basedir: dir, Series: series}); err != nil {
		return ""
	}
	return dir
}

// recordDir sets a key in the restored node's configuration file to a directory, unless that is "".
func recordDir(path, key, dir string) error {
	if dir == "" {
		return nil
	}
	dir, err := filepath.Abs(dir)
	old, unread := os.ReadFile(path)
	text, unset := config.SetKeys(string(old), map[string]string{key: strconv.Quote(dir)})
	if err = errors.Join(err, unread, unset); err == nil {
		err = os.WriteFile(path, []byte(text), 0o640)
	}
	if err != nil {
		return fmt.Errorf("set %s in %s: %w", key, path, err)
	}
	return nil
}

// printRestoreNotes lists the manual steps that remain after a restore.
func printRestoreNotes(io stdio, res restore.Result, path string) {
	if res.Events > 0 {
		fmt.Fprintf(io.out, "scheduled events (%d) are paused; to run them:  phxsql config set --config %s %s true\n", res.Events, path, config.RunEventsKey)
	}
	if res.Prepared > 0 {
		fmt.Fprintf(io.out, "prepared XA transactions (%d) hold their locks until XA COMMIT or XA ROLLBACK; XA RECOVER lists them\n", res.Prepared)
	}
}

// recoveryTarget returns the point in time that the flags select.
func (o *restoreOptions) recoveryTarget() (archive.RecoveryTarget, error) {
	var m archive.RecoveryTarget
	n := 0
	for _, given := range []bool{o.latest, o.at != "", o.before != "", o.backup != ""} {
		if given {
			n++
		}
	}
	if n != 1 {
		return m, hint.Usage("exactly one point in time must be specified",
			"use --latest, --at '2026-12-18 10:42:07', --before GTID or --backup ID; 'phxsql backup list' shows the restorable range")
	}
	var err error
	switch {
	case o.at != "":
		m.At, err = parseTimestamp(o.at, time.Local)
	case o.before != "":
		m.Before, err = parseGTID(o.before)
	}
	return m, err
}

// parseGTID parses a single GTID.
func parseGTID(text string) (gtid.GTID, error) {
	set, err := gtid.ParseSet(text)
	if err == nil && set.Count() == 1 {
		for g := range set.All() {
			return g, nil
		}
	}
	return gtid.GTID{}, hint.Usage(fmt.Sprintf("%q is not a single GTID", text), "use UUID:NUMBER, as shown by @@gtid_executed and 'phxsql log dump'")
}

// node returns the path of the restored node's configuration file. With --dir, it first creates
// node.toml and a cluster secret in that directory. If an earlier restore attempt has left a
// node.toml there, that file is reused instead.
func (o *restoreOptions) node() (string, error) {
	const choices = "--dir DIR creates a node in a new directory; --config FILE uses an existing node configuration"
	if o.dir == "" && o.config == "" {
		return "", hint.Usage("the location of the restored node is not specified", choices)
	}
	if o.dir != "" && o.config != "" {
		return "", hint.Usage("--dir and --config are mutually exclusive", choices)
	}
	if (o.basePort != 0 && o.config != "") || o.basePort < 0 || o.basePort > 65532 {
		return "", hint.Usage(fmt.Sprintf("--base-port %d is invalid", o.basePort),
			"it requires --dir, and must be between 1 and 65532; with --config, the file sets the ports")
	}
	if o.basedir != "" && o.config != "" {
		return "", hint.Usage("--engine requires --dir", "with --config, set engine.basedir in the file")
	}
	if o.keyDir != "" && o.config != "" {
		return "", hint.Usage("--key-dir requires --dir", "with --config, set "+config.KeyDirKey+" in the file")
	}
	if o.config != "" {
		return o.config, nil
	}
	path := filepath.Join(o.dir, "node.toml")
	if _, err := os.Stat(path); err == nil {
		return path, nil // reuse the file from an earlier attempt; the ports and the data directory are checked later
	}
	set := map[string]string{"node.id": "1", "node.data_dir": `"data"`, "cluster.secret_file": `"cluster.secret"`}
	if o.basePort != 0 {
		for n, name := range []string{"rw", "ro", "peer", "admin"} {
			set["listen."+name] = strconv.Quote(o.address(n))
		}
	}
	text, err := config.SetKeys(config.Sample, set)
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(o.dir, 0o750); err != nil {
		return "", fmt.Errorf("create directory: %w", err)
	}
	if entries, err := os.ReadDir(o.dir); err != nil || len(entries) > 0 {
		return "", hint.Usage(o.dir+" is not empty", "specify a new directory")
	}
	if _, err := identity.CreateSecret(filepath.Join(o.dir, "cluster.secret")); err != nil && !errors.Is(err, os.ErrExist) {
		return "", err
	}
	if err := os.WriteFile(path, []byte(text), 0o640); err != nil {
		return "", fmt.Errorf("write configuration: %w", err)
	}
	return path, nil
}

// showRestore returns a function that prints the progress of a restore.
func showRestore(w io.Writer) func(restore.Progress) {
	printer := &progressPrinter{w: w}
	return func(p restore.Progress) { printer.print(p.Phase, restoreLine(p)) }
}

func restoreLine(p restore.Progress) string {
	switch p.Phase {
	case "copy":
		return fmt.Sprintf("data: %s of %s", display.Size(p.Done), display.Size(p.Total))
	case "table":
		return fmt.Sprintf("table: %d of about %d rows", p.Done, p.Total)
	}
	line := fmt.Sprintf("log: %d of %d entries", p.Done, p.Total)
	if !p.At.IsZero() {
		line += ", at " + p.At.Local().Format(timestampLayout)
	}
	return line
}

// address returns the loopback address whose port is --base-port plus offset.
func (o *restoreOptions) address(offset int) string {
	return fmt.Sprintf("127.0.0.1:%d", o.basePort+offset)
}

// loadConfig loads the restored node's configuration. The file may come from an earlier restore
// attempt, so loadConfig returns an error if the ports in the file do not match --base-port.
func (o *restoreOptions) loadConfig(path string) (config.Config, error) {
	// A completed restore keeps its keys; a second one into its directory is refused later.
	if data := filepath.Join(o.dir, "data"); !datadir.HasLog(data) || datadir.Restoring(data) {
		if err := recordDir(path, config.KeyDirKey, o.keyDir); err != nil {
			return config.Config{}, err
		}
	}
	cfg, err := config.Load(path)
	if err == nil && o.basePort != 0 && cfg.Listen.RW != o.address(0) {
		err = hint.Usage(path+" already exists and has other ports", "omit --base-port to use them, or specify a new directory")
	}
	return cfg, err
}

// removeEmptyNode cleans up after a failed restore, if the data directory is empty or missing. It
// removes node.toml and cluster.secret from --dir, so that nobody starts an empty server by
// mistake.
func (o *restoreOptions) removeEmptyNode() {
	if err := os.Remove(filepath.Join(o.dir, "data")); err == nil || errors.Is(err, os.ErrNotExist) {
		os.Remove(filepath.Join(o.dir, "node.toml"))
		os.Remove(filepath.Join(o.dir, "cluster.secret"))
	}
}
